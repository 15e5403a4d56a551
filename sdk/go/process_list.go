package reelhost

import (
	"bytes"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
)

const psNameWidth = 16

// psRow matches the pid, the group and the rest of a process that is no zombie.
var psRow = regexp.MustCompile(`(?m)^ *(\d+) +(\d+) [^Z\s]\S* +(.*)$`)

type member struct {
	pid, group int
	name       string
	// listed is the command with its environment, if ps has listed the process.
	listed []byte
}

// environment is empty for another user's process. macOS also hides that of Apple's own programs.
func (m member) environment() []byte {
	if m.listed != nil {
		return m.listed
	}
	environment, _ := os.ReadFile("/proc/" + strconv.Itoa(m.pid) + "/environ")
	return environment
}

// listProcesses lists the living processes. It cannot if /proc has the pids of another namespace, or if ps fails.
func listProcesses() (found []member, isListed bool) {
	self, err := os.Readlink("/proc/self")
	if err != nil {
		return listedByPs()
	}
	if self != strconv.Itoa(os.Getpid()) {
		return nil, false
	}
	entries, err := os.ReadDir("/proc")
	for _, entry := range entries {
		if pid, _ := strconv.Atoi(entry.Name()); pid > 0 {
			if process, isAlive := readMember(pid); isAlive {
				found = append(found, process)
			}
		}
	}
	return found, err == nil
}

// listedByPs asks the ps of macOS, where -E appends the environment to the command. Linux's rejects it.
func listedByPs() (found []member, isListed bool) {
	ps := exec.Command("/bin/ps", "-A", "-E", "-o", "pid=,pgid=,state=,ucomm=,command=")
	ps.Env = []string{}
	text, err := ps.Output()
	for _, row := range psRow.FindAllSubmatch(text, -1) {
		pid, _ := strconv.Atoi(string(row[1]))
		group, _ := strconv.Atoi(string(row[2]))
		name := bytes.TrimSpace(row[3][:min(len(row[3]), psNameWidth)])
		found = append(found, member{pid, group, string(name), row[3]})
	}
	return found, err == nil
}

func readMember(pid int) (process member, isAlive bool) {
	stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	end := bytes.LastIndexByte(stat, ')')
	fields := strings.Fields(string(stat[end+1:]))
	if len(fields) < 3 || fields[0] == "Z" || fields[0] == "X" {
		return member{}, false
	}
	group, _ := strconv.Atoi(fields[2])
	return member{pid: pid, group: group, name: string(stat[bytes.IndexByte(stat, '(')+1 : end])}, true
}
