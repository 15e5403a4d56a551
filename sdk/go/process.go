package reelhost

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"syscall"
)

// restartExitCode is EX_TEMPFAIL: it asks the supervisor for a new process.
const restartExitCode = 75

// Main runs the executor until SIGTERM or SIGINT, and exits: with 0 after an orderly stop, with 1 when the broker
// refuses the executor. A second signal ends the grace of running jobs.
//
// It also stops when standard input is a socket or a pipe that ends, because the parent is gone then.
func Main(e *Executor) {
	e.signals = make(chan os.Signal, 1)
	signal.Notify(e.signals, syscall.SIGTERM, syscall.SIGINT)
	ctx, stop := context.WithCancel(context.Background())
	if isHeld(os.Stdin) {
		go func() {
			io.Copy(io.Discard, os.Stdin)
			stop()
		}()
	}
	if err := e.Run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "executor:", err)
		if err == ErrRestart {
			os.Exit(restartExitCode)
		}
		os.Exit(1)
	}
	os.Exit(0)
}

// isHeld tells whether a parent can hold the other end. That is not so for a file, a terminal or /dev/null.
func isHeld(input *os.File) bool {
	info, err := input.Stat()
	return err == nil && info.Mode()&(fs.ModeSocket|fs.ModeNamedPipe) != 0
}
