package reelhost

import (
	"os/exec"
	"strings"
	"testing"

	"reelhost/internal/core"
)

func TestAProgramThatCannotStartIsMarkedAndKeepsItsErrorType(t *testing.T) {
	terms := core.Terms{Extension: true}
	terms.MaxErrorBytes = 8192
	for _, each := range []struct {
		program, directory, errorType string
	}{
		{"no-such-program", "/session", "Error"},
		{"/no/such/program", "/session", "invalid_path"},
		{"no-such-program", "", "Error"},
		{"false", "/session", "command_failed"},
	} {
		body := string(failureReport(exec.Command(each.program).Run(), terms, each.directory).Body)
		if strings.Contains(body, `"notStarted":true`) != (each.program != "false") {
			t.Errorf("%+v: %s", each, body)
		}
		if strings.Contains(body, `"retryable":true`) || !strings.Contains(body, `"type":"`+each.errorType+`"`) {
			t.Errorf("%+v: %s", each, body)
		}
	}
}
