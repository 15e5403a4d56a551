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
	// keepsDaemons counts only a step outside the group.
	keepsDaemons bool
	// stepGroups are known to belong to steps. SIGTERM may end the parents of a step before the step.
	stepGroups []int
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
	return slices.DeleteFunc(slices.Clone(all), func(process member) bool {
		if process.pid <= 1 || process.pid == t.leader || !(t.inGroup(process) || t.hasMarker(process)) {
			return true
		}
		return t.keepsDaemons && !t.isStep(process, all)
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
	return t.marker != "" && process.hasVariable("REELHOST_OWNER="+t.marker)
}

// isStep tells whether the parents of a process lead to the group, as under timeout. A daemon has another session than
// the executor, or is an orphan.
func (t processTree) isStep(process member, all []member) bool {
	if t.inGroup(process) {
		return true
	}
	if getsid(process.pid) != getsid(0) {
		return false
	}
	if slices.Contains(t.stepGroups, process.group) {
		return true
	}
	above := slices.IndexFunc(all, func(other member) bool { return other.pid == process.parent && other.pid > 1 })
	return above >= 0 && t.isStep(all[above], all)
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
func (t *processTree) terminate() {
	members := t.members()
	if t.group != 0 {
		syscall.Kill(-t.group, syscall.SIGTERM)
	}
	for _, process := range members {
		if !t.inGroup(process) {
			t.stepGroups = append(t.stepGroups, process.group)
			syscall.Kill(process.pid, syscall.SIGTERM)
		}
	}
}

// terminateOwnGroup covers a program that has left the group, as timeout does, unless terminate has found it.
func (t *processTree) terminateOwnGroup(program int) {
	group, _ := syscall.Getpgid(program)
	if group != program || group == t.group || slices.Contains(t.stepGroups, group) || getsid(program) != getsid(0) {
		return
	}
	own := processTree{group: group, marker: t.marker, keepsDaemons: true, stepGroups: []int{group}}
	own.terminate()
	t.stepGroups = append(t.stepGroups, own.stepGroups...)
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
