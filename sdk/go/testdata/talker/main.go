// The Go subject of fixtures/e2e/sdks/handler-output.long.test.ts.
package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"reelhost"
)

func talk(ctx context.Context, job *reelhost.Job, args struct{ Name string }) (bool, error) {
	job.Log.Warn(args.Name, "token", "secret")
	for {
		if _, err := os.Stat(filepath.Join(job.Cwd, "go")); err == nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	for line := range 10_000 {
		fmt.Fprintln(job.Stdout, args.Name, line)
	}
	job.Stdout.Write([]byte{0xff})
	program := job.Command(ctx, "sh", "-c", `echo data; echo program >&2; touch "$0"`, filepath.Join(job.Cwd, args.Name))
	program.Stderr = job.Stderr
	_, err := program.Output()
	return true, err
}

func main() {
	executor := &reelhost.Executor{Concurrency: 2}
	reelhost.Handle(executor, "go", talk)
	reelhost.Main(executor)
}
