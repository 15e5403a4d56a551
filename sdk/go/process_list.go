package reelhost

import (
	"bytes"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strconv"
	"strings"
)

// psRow matches the pid, the parent, the group and the command of a process that is no zombie.
var psRow = regexp.MustCompile(`(?m)^ *(\d+) +(\d+) +(\d+) [^Z\s]\S* +(.*)$`)

type member struct {
	pid, parent, group int
	name               string
	// listed is the command with its environment, if ps has listed the process.
	listed []byte
}

// hasVariable is false for another user's process. macOS also hides the environment of Apple's own programs.
func (m member) hasVariable(beginning string) bool {
	if m.listed == nil {
		environment, _ := os.ReadFile("/proc/" + strconv.Itoa(m.pid) + "/environ")
		return bytes.Contains(environment, []byte(beginning))
	}
	if !bytes.Contains(m.listed, []byte(beginning)) {
		return false
	}
	// An argument may look like a variable, so the arguments are cut off.
	words, err := ps("-p", strconv.Itoa(m.pid), "-o", "command=")
	environment, isSameProgram := bytes.CutPrefix(m.listed, bytes.TrimSuffix(words, []byte("\n")))
	return err == nil && isSameProgram && bytes.Contains(environment, []byte(" "+beginning))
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
	// The column ucomm would not escape a newline.
	text, err := ps("-A", "-E", "-o", "pid=,ppid=,pgid=,state=,command=")
	for _, row := range psRow.FindAllSubmatch(text, -1) {
		pid, _ := strconv.Atoi(string(row[1]))
		parent, _ := strconv.Atoi(string(row[2]))
		group, _ := strconv.Atoi(string(row[3]))
		program, _, _ := bytes.Cut(row[4], []byte(" "))
		found = append(found, member{pid, parent, group, path.Base(string(program)), row[4]})
	}
	return found, err == nil
}

func ps(arguments ...string) ([]byte, error) {
	command := exec.Command("/bin/ps", arguments...)
	command.Env = []string{}
	return command.Output()
}

func readMember(pid int) (process member, isAlive bool) {
	stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	end := bytes.LastIndexByte(stat, ')')
	fields := strings.Fields(string(stat[end+1:]))
	if len(fields) < 3 || fields[0] == "Z" || fields[0] == "X" {
		return member{}, false
	}
	parent, _ := strconv.Atoi(fields[1])
	group, _ := strconv.Atoi(fields[2])
	return member{pid: pid, parent: parent, group: group, name: string(stat[bytes.IndexByte(stat, '(')+1 : end])}, true
}
