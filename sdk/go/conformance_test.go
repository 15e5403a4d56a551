package reelhost_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestAnExecutorPassesTheConformanceSuite(t *testing.T) {
	t.Parallel()
	suite := filepath.Join(repository, "sdk/conformance/dist/main.js")
	if _, err := os.Stat(suite); err != nil {
		if os.Getenv("CI") != "" {
			t.Fatal("there is no built conformance suite")
		}
		t.Skip("there is no built conformance suite beside this module")
	}
	// The race detector makes the check with 4 MiB take seconds of CPU time.
	command := exec.Command("node", suite, "--copies", "4", "--wait", "120", "--", os.Args[0])
	command.Env = append(os.Environ(), "REELHOST_SUBJECT=1", "GORACE=atexit_sleep_ms=0")
	if output, err := command.CombinedOutput(); err != nil || bytes.Contains(output, []byte("hello has no")) {
		t.Errorf("%v\n%s", err, output)
	}
}
