package reelhost

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// leftoverGrace is how long the processes that a program leaves behind may go on, such as the xz of `> >(xz > out.xz)`.
var leftoverGrace = 5 * time.Second

const maxNamesShown = 10

// awaitLeftovers returns when none is left, the grace is over or the job is stopped. It names those that outlast the
// grace in the job's log. It finds them on Linux only.
func awaitLeftovers(job *Job, marker string) {
	until := time.Now().Add(leftoverGrace)
	for wasEmpty := false; ; {
		names := namesOf(marker)
		pause := 50 * time.Millisecond
		switch {
		case len(names) == 0 && wasEmpty:
			return
		case len(names) == 0:
			// One look is not enough: a process has no environment for a moment while it starts a program.
			pause = time.Millisecond
		case time.Now().After(until):
			job.Log.Warn("killed " + strings.Join(names, ", ") + ", still running " + leftoverGrace.String() + " after its program had exited")
			return
		}
		wasEmpty = len(names) == 0
		select {
		case <-job.stopped:
			return
		case <-time.After(pause):
		}
	}
}

func namesOf(marker string) (names []string) {
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		environment, _ := os.ReadFile(process + "/environ")
		if bytes.Contains(environment, []byte("REELHOST_OWNER="+marker)) {
			name, _ := os.ReadFile(process + "/comm")
			names = append(names, strings.TrimSpace(string(name)))
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), maxNamesShown)]
}
