package reelhost

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// leftoverGrace is how long the processes that a program leaves behind may go on, such as the xz of `> >(xz > out.xz)`.
var leftoverGrace = 5 * time.Second

const maxNamesShown = 10

// awaitLeftovers returns when none is left, the grace is over or the job is stopped. It names those that outlast the
// grace in the job's log. It finds them on Linux only.
func awaitLeftovers(job *Job, marker string, group int) {
	until := time.Now().Add(leftoverGrace)
	for wasEmpty := false; ; {
		names := namesOf(marker, group)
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

// namesOf finds those with the marker, and the members of the group: on a busy host one may be without an environment
// for long.
func namesOf(marker string, group int) (names []string) {
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		environment, _ := os.ReadFile(process + "/environ")
		if isMember(process, group) || bytes.Contains(environment, []byte("REELHOST_OWNER="+marker)) {
			name, _ := os.ReadFile(process + "/comm")
			names = append(names, strings.TrimSpace(string(name)))
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), maxNamesShown)]
}

// isMember leaves out the leader, which is our own guard.
func isMember(process string, group int) bool {
	stat, _ := os.ReadFile(process + "/stat")
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	leader := strconv.Itoa(group)
	if len(fields) < 3 || fields[0] == "Z" || fields[2] != leader || filepath.Base(process) == leader {
		return false
	}
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
}
