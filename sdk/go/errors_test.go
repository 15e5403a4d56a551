package reelhost

import (
	"os/exec"
	"strings"
	"testing"

	"reelhost/internal/core"
)

func TestOnlyASessionsProgramThatCannotStartIsTheHostsFault(t *testing.T) {
	terms := core.Terms{Extension: true}
	terms.MaxErrorBytes = 8192
	for _, each := range []struct {
		program, directory string
		retryable          bool
	}{
		{"no-such-program", "/session", true},
		{"/no/such/program", "/session", true},
		{"no-such-program", "", false},
		{"false", "/session", false},
	} {
		body := string(failureReport(exec.Command(each.program).Run(), terms, each.directory).Body)
		if strings.Contains(body, `"notStarted":true`) != (each.program != "false") {
			t.Errorf("%+v: %s", each, body)
		}
		if strings.Contains(body, `"retryable":true`) != each.retryable {
			t.Errorf("%+v: %s", each, body)
		}
	}
}
