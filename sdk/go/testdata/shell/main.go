// The Go executor of fixtures/e2e/sdks/shell-executors.test-kit.ts.
package main

import (
	"cmp"
	"context"
	"os"

	"reelhost"
)

type args struct {
	// First runs before Script, and may fail.
	First  string
	Script string
	Keep   bool
}

func shell(ctx context.Context, job *reelhost.Job, in args) (string, error) {
	command := job.Command
	if in.Keep {
		command = job.DaemonCommand
	}
	if in.First != "" {
		command(ctx, "sh", "-c", in.First).Run()
	}
	return os.Getenv("WHO"), command(ctx, "sh", "-c", in.Script).Run()
}

func main() {
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, cmp.Or(os.Getenv("TASK"), "sh"), shell)
	reelhost.Main(executor)
}
