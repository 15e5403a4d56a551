// The Go subject of fixtures/e2e/sdks/hosted-sdks.long.test.ts.
package main

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"reelhost"
)

func deaf(_ context.Context, job *reelhost.Job, args struct{ Until string }) (bool, error) {
	job.Log.Warn("waiting")
	for {
		if _, err := os.Stat(filepath.Join(job.Cwd, args.Until)); err == nil {
			return true, nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func main() {
	policies := map[string]reelhost.StuckPolicy{"restart": reelhost.StuckRestart, "abandon": reelhost.StuckAbandon}
	executor := &reelhost.Executor{Concurrency: 2, MaxSilence: 10 * time.Minute, OnStuck: policies[os.Getenv("ON_STUCK")]}
	reelhost.Handle(executor, "deaf", deaf)
	reelhost.Main(executor)
}
