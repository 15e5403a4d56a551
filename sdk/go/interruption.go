package reelhost

import (
	"errors"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
)

const (
	// terminatedExitCode is how a shell, or a program that follows its custom, reports SIGTERM.
	terminatedExitCode = 143
	// ffmpegSignalledExitCode: ffmpeg catches SIGTERM, closes its unfinished output, and exits with this code.
	ffmpegSignalledExitCode = 255
)

// programNotes has what an exec.ExitError does not say about the programs of a job, by process id.
type programNotes struct {
	ffmpegs sync.Map
	// cancelled programs got their SIGTERM from this process, because their context had ended.
	cancelled sync.Map
}

// noteStart does nothing before the command has started.
func (n *programNotes) noteStart(command *exec.Cmd) {
	if command.Process != nil && filepath.Base(command.Path) == "ffmpeg" {
		n.ffmpegs.Store(command.Process.Pid, true)
	}
}

// endedByStopSignal tells whether err is about a program that has ended as the signals of a shutdown would end it. A
// service manager signals a job's programs together with their executor, so their end then says nothing about the job.
func (n *programNotes) endedByStopSignal(err error) bool {
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ProcessState == nil {
		return false
	}
	if _, isCancelled := n.cancelled.Load(exit.Pid()); isCancelled {
		return false
	}
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return status.Signal() == syscall.SIGTERM || status.Signal() == syscall.SIGHUP
	}
	_, isFfmpeg := n.ffmpegs.Load(exit.Pid())
	return exit.ExitCode() == terminatedExitCode || (isFfmpeg && exit.ExitCode() == ffmpegSignalledExitCode)
}
