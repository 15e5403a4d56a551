package reelhost

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	pollInterval  = 50 * time.Millisecond
	killWithin    = 4 * time.Second
	maxNamesShown = 10
)

// processTree is a process group, and all that carry a marker in their environment. Either may be unset.
type processTree struct {
	group  int
	marker string
	// leader is in the group, but does not count.
	leader int
}

type member struct {
	pid, group int
	name       string
}

// members lists the living processes. It finds none if /proc is missing or has the pids of another namespace.
func (t processTree) members() (found []member) {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return nil
	}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, _ := strconv.Atoi(entry.Name())
		if pid <= 1 || pid == t.leader {
			continue
		}
		if process, isAlive := readMember(pid); isAlive && (t.inGroup(process) || t.hasMarker(pid)) {
			found = append(found, process)
		}
	}
	return found
}

func (t processTree) inGroup(process member) bool { return t.group != 0 && process.group == t.group }

func (t processTree) hasMarker(pid int) bool {
	if t.marker == "" {
		return false
	}
	environment, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	return bytes.Contains(environment, []byte("REELHOST_OWNER="+t.marker))
}

func readMember(pid int) (process member, isAlive bool) {
	stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	end := bytes.LastIndexByte(stat, ')')
	fields := strings.Fields(string(stat[end+1:]))
	if len(fields) < 3 || fields[0] == "Z" || fields[0] == "X" {
		return member{}, false
	}
	group, _ := strconv.Atoi(fields[2])
	return member{pid, group, string(stat[bytes.IndexByte(stat, '(')+1 : end])}, true
}

// terminate sends each process one SIGTERM.
func (t processTree) terminate() {
	members := t.members()
	if t.group != 0 {
		syscall.Kill(-t.group, syscall.SIGTERM)
	}
	for _, process := range members {
		if !t.inGroup(process) {
			syscall.Kill(process.pid, syscall.SIGTERM)
		}
	}
}

// await polls until no process is left or isOver. It returns the names of those that still run.
func (t processTree) await(isOver func() bool) (names []string) {
	for wasEmpty := false; ; {
		members := t.members()
		isEmpty := len(members) == 0
		switch {
		case isEmpty && wasEmpty:
			return nil
		case isEmpty:
			// One scan is not enough: a process has no environment for a moment while it starts a program.
			time.Sleep(time.Millisecond)
		case isOver():
			for _, process := range members {
				names = append(names, process.name)
			}
			slices.Sort(names)
			names = slices.Compact(names)
			return names[:min(len(names), maxNamesShown)]
		default:
			time.Sleep(pollInterval)
		}
		wasEmpty = isEmpty
	}
}

// kill sends SIGKILL until all processes are gone, for some seconds at most.
func (t processTree) kill() {
	dying := map[int]bool{}
	for until := time.Now().Add(killWithin); time.Now().Before(until); time.Sleep(pollInterval) {
		for _, process := range t.members() {
			syscall.Kill(process.pid, syscall.SIGKILL)
			dying[process.pid] = true
		}
		if len(dying) == 0 {
			return
		}
		// A dying process has no environment any more, but may still hold a GPU.
		for pid := range dying {
			if _, isAlive := readMember(pid); !isAlive {
				delete(dying, pid)
			}
		}
	}
}
