package reelhost

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

//go:embed guard.sh
var guardScript string

// guardShell is a variable so that tests can take it away.
var guardShell = "/bin/sh"

// startGuard starts a shell that leads a new process group. When this process ends, the shell kills the tree.
func startGuard(tree processTree) (*exec.Cmd, error) {
	guard := exec.Command(guardShell, "-c", guardScript, "reelhost-guard")
	guard.Dir = "/"
	// With REELHOST_OWNER, the broker keeps the resources of a killed executor until the guard has ended.
	guard.Env = []string{"PATH=/usr/bin:/bin:" + os.Getenv("PATH"), "REELHOST_OWNER=" + instanceID + ":", "marker=" + tree.marker}
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// The command keeps both pipes open until Wait.
	input, err := guard.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := guard.StdoutPipe()
	if err == nil {
		err = guard.Start()
	}
	if err != nil {
		input.Close()
		return nil, err
	}
	if tree.keepsDaemons {
		fmt.Fprintln(input, tree.group, getsid(0))
	} else if tree.group != 0 {
		fmt.Fprintln(input, tree.group)
	}
	// Until the shell has printed its line, a signal to the group would end it.
	if _, err := output.Read(make([]byte, 1)); err != nil {
		stopGuard(guard)
		return nil, fmt.Errorf("%s exited before it could guard the program: %w", guardShell, err)
	}
	return guard, nil
}

// stopGuard kills a guard with its process group.
func stopGuard(guard *exec.Cmd) {
	syscall.Kill(-guard.Process.Pid, syscall.SIGKILL)
	guard.Wait()
}
