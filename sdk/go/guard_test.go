package reelhost_test

import (
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"testing"

	"reelhost/internal/guard"
)

// Otherwise each job would repeat what the executor's packages do at its start, such as loading a model.
func TestAGuardInitializesNoPackageThatUsesOs(t *testing.T) {
	t.Parallel()
	command := exec.Command(os.Args[0], "-test.run=^$")
	command.Env = append(os.Environ(), "GODEBUG=inittrace=1", guard.MarkerVariable+"=nobody:")
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	trace, _ := command.CombinedOutput()
	has := func(name string) bool { return regexp.MustCompile(`(?m)^init ` + name + ` @`).Match(trace) }
	if !has("syscall") || has("os") || has("time") {
		t.Errorf("the guard initialized:\n%s", trace)
	}
}
