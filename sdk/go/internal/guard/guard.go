// Package guard ends the programs of an executor that was killed. A guard is the executor's own executable, started
// again with MarkerVariable, and it never gets past this package's init.
//
// Import nothing but syscall. Go then initializes this package before time and os, so a guard runs no init function of
// a package that depends on those.
package guard

import "syscall"

const (
	// MarkerVariable makes a process a guard. Its value is the marker of the programs.
	MarkerVariable = "REELHOST_GUARD"
	// GroupVariable has the process group of the programs. 0 is the guard's own group.
	GroupVariable = "REELHOST_GUARD_GROUP"

	sweepLooks   = 200
	sweepPauseNs = 20_000_000
)

// Standard input is a pipe from the executor, so it ends with that process.
func init() {
	marker, _ := syscall.Getenv(MarkerVariable)
	if marker == "" {
		return
	}
	readAll(syscall.Stdin, syscall.Read)
	Sweep(marker)
	group, _ := syscall.Getenv(GroupVariable)
	syscall.Kill(-number(group), syscall.SIGKILL)
	syscall.Exit(0)
}

// Sweep kills every process with the marker in its environment, which also finds those that left their group. It waits
// some seconds at most until they are gone. It does nothing if /proc is missing or has the pids of another namespace.
func Sweep(marker string) {
	self := make([]byte, 16)
	if size, err := syscall.Readlink("/proc/self", self); err != nil || number(string(self[:size])) != syscall.Getpid() {
		return
	}
	dying := map[string]bool{}
	for range sweepLooks {
		for _, pid := range pids() {
			if contains(read("/proc/"+pid+"/environ", syscall.Read), "REELHOST_OWNER="+marker) {
				syscall.Kill(number(pid), syscall.SIGKILL)
				dying[pid] = true
			}
		}
		if len(dying) == 0 {
			return
		}
		pause := syscall.NsecToTimeval(sweepPauseNs)
		syscall.Select(0, nil, nil, nil, &pause)
		// A dying process has no environment any more, but may still hold a GPU.
		for pid := range dying {
			if status := read("/proc/"+pid+"/status", syscall.Read); len(status) == 0 || contains(status, "\nState:\tZ") {
				delete(dying, pid)
			}
		}
	}
}

func pids() (found []string) {
	_, _, names := syscall.ParseDirent(read("/proc", syscall.ReadDirent), -1, nil)
	for _, name := range names {
		if number(name) > 0 {
			found = append(found, name)
		}
	}
	return found
}

// reader is syscall.Read for a file, or syscall.ReadDirent for a folder.
type reader func(fd int, into []byte) (int, error)

// read returns nothing if the process has ended or belongs to another user.
func read(path string, next reader) []byte {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer syscall.Close(fd)
	return readAll(fd, next)
}

func readAll(fd int, next reader) (all []byte) {
	block := make([]byte, 8192)
	for {
		size, err := next(fd, block)
		if size > 0 {
			all = append(all, block[:size]...)
		} else if err != syscall.EINTR {
			return all
		}
	}
}

func contains(text []byte, part string) bool {
	for end := len(part); end <= len(text); end++ {
		if string(text[end-len(part):end]) == part {
			return true
		}
	}
	return false
}

// number is 0 for anything but digits.
func number(text string) (value int) {
	for _, digit := range text {
		if digit < '0' || digit > '9' {
			return 0
		}
		value = value*10 + int(digit-'0')
	}
	return value
}
