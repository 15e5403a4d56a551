// The Go subject of fixtures/e2e/pid-namespaces.long.test.ts.
package main

import (
	"context"
	"os"

	"reelhost"
)

func shell(ctx context.Context, job *reelhost.Job, args struct{ Script string }) (string, error) {
	return os.Getenv("WHO"), job.Command(ctx, "sh", "-c", args.Script).Run()
}

func main() {
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, "sh", shell)
	reelhost.Main(executor)
}
