package reelhost

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// restartExitCode is EX_TEMPFAIL: it asks the supervisor for a new process.
const restartExitCode = 75

// sameSignalTime: a launcher may forward the signal that the terminal has also sent. Both count as one.
const sameSignalTime = 500 * time.Millisecond

// inputEnded must be the last line, because `reelhost status` shows that of an executor that has exited.
const inputEnded = "stopped because standard input has ended; a launcher must pass it on, which a plain conda run does not"

// Main runs the executor until SIGTERM or SIGINT, and exits: with 0 after an orderly stop, with 1 when the broker
// refuses the executor. A second signal ends the grace of running jobs.
//
// It also stops when standard input is a socket or a pipe that ends, because the parent is gone then. Child
// processes inherit /dev/null in its place.
func Main(e *Executor) {
	e.signals = make(chan os.Signal, 1)
	signal.Notify(e.signals, syscall.SIGTERM, syscall.SIGINT)
	if os.Getenv("REELHOST_EXECUTOR_NAME") != "" && !signal.Ignored(syscall.SIGHUP) {
		// Under `up` there is no terminal to lose. systemd adds SIGHUP to its SIGTERM, which must not kill the process.
		// Children would inherit signal.Ignore, so the signal goes to a channel that nobody reads.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	ctx, stop := context.WithCancel(context.Background())
	if isHeld(os.Stdin) {
		pipe := takeStdin()
		go func() {
			io.Copy(io.Discard, pipe)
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
	if ctx.Err() != nil && !e.isStoppedBySignal {
		cmp.Or(e.Log, slog.Default()).Warn("executor: " + inputEnded)
	}
	os.Exit(0)
}

// isRepeat tells whether a signal only repeats the first. `reelhost stop --now` sends two SIGTERMs in quick succession,
// and means both.
func isRepeat(signal os.Signal, sinceFirst time.Duration) bool {
	return sinceFirst < sameSignalTime && !(signal == syscall.SIGTERM && os.Getenv("REELHOST_EXECUTOR_NAME") != "")
}

// isHeld tells whether a parent can hold the other end. That is not so for a file, a terminal or /dev/null.
func isHeld(input *os.File) bool {
	info, err := input.Stat()
	return err == nil && info.Mode()&(fs.ModeSocket|fs.ModeNamedPipe) != 0
}

// takeStdin moves standard input to a private descriptor, so that no child blocks on it. If it cannot, it stays.
func takeStdin() *os.File {
	empty, err := os.Open(os.DevNull)
	if err != nil {
		return os.Stdin
	}
	defer empty.Close()
	// No fork may come between the copy and its close-on-exec flag.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	pipe, err := syscall.Dup(syscall.Stdin)
	if err != nil {
		return os.Stdin
	}
	syscall.CloseOnExec(pipe)
	dup2(int(empty.Fd()), syscall.Stdin)
	return os.NewFile(uintptr(pipe), "the parent's pipe")
}
