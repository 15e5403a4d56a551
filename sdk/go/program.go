package reelhost

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// killAfter is how long a program may take to end after SIGTERM.
const killAfter = 5 * time.Second

// leader is the script of the shell that leads a process group. Its input is a pipe from this process. When the pipe
// ends, also because this process was killed, the shell sweeps, and then kills the group and itself.
const leader = `trap "" HUP INT TERM; read -r _` + sweep + `; kill -s KILL 0`

// sweep kills every process with the marker $1 in its environment, which also finds those that left the group. It waits
// some seconds at most until they are gone. It does nothing if /proc shows the pids of another namespace.
const sweep = `
read -r pid _ </proc/self/stat && [ "$pid" = $$ ] && looks=200 || looks=0
while [ $((looks -= 1)) -ge 0 ]; do
  found=$(grep -lsF "REELHOST_OWNER=$1" /proc/[0-9]*/environ)
  for file in $found; do pid=${file#/proc/}; kill -s KILL "${pid%/*}"; dying="$dying ${file%/*}/status"; done
  dying=$(grep -ls '^State:.[^ZX]' /dev/null $dying)
  [ -z "$found$dying" ] && break
  sleep 0.02
done`

// lastMarker numbers the groups of this process.
var lastMarker atomic.Uint64

// programs has the process groups of an executor.
type programs struct {
	mu     sync.Mutex
	groups map[owner]*group
}

// owner is what ends a group: the job, or a context of it before.
type owner struct {
	job  *Job
	done <-chan struct{}
}

// group has the programs of one owner. The lock of programs guards it.
type group struct {
	leader         *exec.Cmd
	input          io.Closer
	marker         string
	isTold, isGone bool
	ended          sync.Once
}

// add puts a program that has not started into the group of its owner.
func (p *programs) add(ctx context.Context, job *Job, command *exec.Cmd) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	owner := owner{job, ctx.Done()}
	g := p.groups[owner]
	if g == nil || g.isGone {
		marker := fmt.Sprintf("%s:%d:", instanceID, lastMarker.Add(1))
		g = &group{leader: exec.Command("/bin/sh", "-c", leader, "guard", marker), marker: marker}
		// With this, the broker keeps the resources of a killed executor until the shell has ended.
		g.leader.Dir, g.leader.Env = "/", []string{"REELHOST_OWNER=" + instanceID + ":"}
		g.leader.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		var err error
		if g.input, err = g.leader.StdinPipe(); err == nil {
			err = g.leader.Start()
		}
		if err != nil {
			return err
		}
		p.groups[owner] = g
		context.AfterFunc(ctx, func() { p.follow(owner, g) })
	}
	command.Env = append(command.Environ(), "REELHOST_OWNER="+g.marker)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: g.leader.Process.Pid}
	command.Cancel = func() error {
		p.terminate(g)
		return nil
	}
	return nil
}

// terminate sends SIGTERM once, however many programs the group has.
func (p *programs) terminate(g *group) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !g.isTold && !g.isGone {
		g.isTold = true
		syscall.Kill(-g.leader.Process.Pid, syscall.SIGTERM)
	}
}

// follow ends a group whose context has ended. Package exec has called Cancel by then, if a program still runs.
func (p *programs) follow(owner owner, g *group) {
	time.Sleep(100 * time.Millisecond)
	p.mu.Lock()
	isTold := g.isTold && !g.isGone
	p.mu.Unlock()
	if isTold {
		time.Sleep(killAfter)
	}
	p.end(owner, g)
}

// end kills a group with all that its programs have started, and returns when they are gone.
func (p *programs) end(owner owner, g *group) {
	g.ended.Do(func() {
		p.mu.Lock()
		g.isGone = true
		isTold := g.isTold
		p.mu.Unlock()
		if !isTold {
			awaitLeftovers(owner.job, g.marker, g.leader.Process.Pid)
		}
		// Not left to the leader, which a program may have stopped or killed with its group.
		sweeper := exec.Command("/bin/sh", "-c", sweep, "sweep", g.marker)
		sweeper.Dir, sweeper.Env = "/", []string{}
		sweeper.Run()
		syscall.Kill(-g.leader.Process.Pid, syscall.SIGKILL)
		g.leader.Wait()
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.groups[owner] == g {
			delete(p.groups, owner)
		}
	})
}

// endOf ends all groups of a job, or of all jobs if it is nil.
func (p *programs) endOf(job *Job) {
	p.mu.Lock()
	groups := maps.Clone(p.groups)
	p.mu.Unlock()
	for owner, g := range groups {
		if job == nil || owner.job == job {
			p.end(owner, g)
		}
	}
}
