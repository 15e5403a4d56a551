// The Go executor of fixtures/e2e/sdks/shell-executors.test-kit.ts.
package main

import (
	"cmp"
	"context"
	"os"
	"time"

	"reelhost"
)

type args struct {
	// First runs before Script, and may fail.
	First  string
	Script string
	Keep   bool
	// Program replaces the shell of Script.
	Program string
	// CancelAt names a file. Once it exists, the context of Script ends.
	CancelAt string
}

func shell(ctx context.Context, job *reelhost.Job, in args) (string, error) {
	command := job.Command
	if in.Keep {
		command = job.DaemonCommand
	}
	if in.First != "" {
		command(ctx, "sh", "-c", in.First).Run()
	}
	if in.CancelAt != "" {
		ctx = untilExists(ctx, in.CancelAt)
	}
	return os.Getenv("WHO"), command(ctx, cmp.Or(in.Program, "sh"), "-c", in.Script).Run()
}

func untilExists(parent context.Context, file string) context.Context {
	ctx, cancel := context.WithCancel(parent)
	go func() {
		defer cancel()
		for _, err := os.Stat(file); err != nil && ctx.Err() == nil; _, err = os.Stat(file) {
			time.Sleep(20 * time.Millisecond)
		}
	}()
	return ctx
}

func main() {
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, cmp.Or(os.Getenv("TASK"), "sh"), shell)
	reelhost.Main(executor)
}
