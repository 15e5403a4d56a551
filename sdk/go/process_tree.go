package reelhost

import (
	"slices"
	"strconv"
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
	// keepsDaemons leaves out the processes of other sessions. Programs start in the session of the executor.
	keepsDaemons bool
	// leader is in the group, but does not count.
	leader int
	// endLeader kills and collects the leader, so that a signal to the group tells whether it has other members.
	endLeader func()
}

// members lists the living processes. Where processes cannot be listed, the group stands for its members.
func (t processTree) members() []member {
	all, isListed := listProcesses()
	if !isListed {
		return t.wholeGroup()
	}
	return slices.DeleteFunc(all, func(process member) bool {
		return process.pid <= 1 || process.pid == t.leader || !(t.inGroup(process) || t.hasMarker(process))
	})
}

func (t processTree) wholeGroup() []member {
	if t.group == 0 {
		return nil
	}
	if t.endLeader != nil {
		t.endLeader()
	}
	// macOS answers EPERM for a group of zombies.
	if syscall.Kill(-t.group, 0) != nil {
		return nil
	}
	return []member{{pid: -t.group, group: t.group, name: "process group " + strconv.Itoa(t.group)}}
}

func (t processTree) inGroup(process member) bool { return t.group != 0 && process.group == t.group }

func (t processTree) hasMarker(process member) bool {
	if t.keepsDaemons && getsid(process.pid) != getsid(0) {
		return false
	}
	return t.marker != "" && process.hasVariable("REELHOST_OWNER="+t.marker)
}

// getsid is missing from package syscall on Linux. It returns -1 if the process has ended.
func getsid(pid int) int {
	session, _, errno := syscall.RawSyscall(syscall.SYS_GETSID, uintptr(pid), 0, 0)
	if errno != 0 {
		return -1
	}
	return int(session)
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
		living, _ := listProcesses()
		for pid := range dying {
			if !slices.ContainsFunc(living, func(process member) bool { return process.pid == pid }) {
				delete(dying, pid)
			}
		}
	}
}
