package reelhost

import (
	"bytes"
	"os"
	"os/exec"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"

	"reelhost/internal/guard"
)

// isInLibrary must be set during initialization: only then does the stack show that a plugin is being opened.
var isInLibrary = bytes.Contains(debug.Stack(), []byte("\nplugin.Open(")) || isBuiltForC()

func isBuiltForC() bool {
	if build, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range build.Settings {
			if setting.Key == "-buildmode" {
				return strings.HasPrefix(setting.Value, "c-")
			}
		}
	}
	return false
}

// guardProgram is this executable. That of a library is another program, so cat holds the process group instead.
func guardProgram() (string, error) {
	if isInLibrary {
		return "cat", nil
	}
	// Unlike the path, this still works after an upgrade has replaced the file.
	if _, err := os.Stat("/proc/self/exe"); err == nil {
		return "/proc/self/exe", nil
	}
	return os.Executable()
}

// startGuard starts a process that leads a new process group. When this process ends, it kills all that have the
// marker, and then the given group, or its own for 0.
func startGuard(marker string, group int) (*exec.Cmd, error) {
	program, err := guardProgram()
	if err != nil {
		return nil, err
	}
	command := exec.Command(program)
	if !isInLibrary {
		command.Args[0] = "reelhost-guard"
	}
	// With REELHOST_OWNER, the broker keeps the resources of a killed executor until the guard has ended.
	command.Env = append(os.Environ(), "REELHOST_OWNER="+instanceID+":",
		guard.MarkerVariable+"="+marker, guard.GroupVariable+"="+strconv.Itoa(group))
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// The command keeps the pipe open until Wait.
	if _, err := command.StdinPipe(); err != nil {
		return nil, err
	}
	return command, command.Start()
}

// stopGuard kills a guard with its process group.
func stopGuard(command *exec.Cmd) {
	syscall.Kill(-command.Process.Pid, syscall.SIGKILL)
	command.Wait()
}
