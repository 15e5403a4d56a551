package reelhost

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"reelhost/internal/guard"
)

// killAfter is how long a program may take to end after SIGTERM.
const killAfter = 5 * time.Second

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
	// Both are guards. The leader holds the group, so a signal to the group ends it. The watcher is outside.
	leader, watcher *exec.Cmd
	marker          string
	isTold, isGone  bool
	ended           sync.Once
}

func startGroup() (*group, error) {
	marker := fmt.Sprintf("%s:%d:", instanceID, lastMarker.Add(1))
	leader, err := startGuard(marker, 0)
	if err != nil {
		return nil, err
	}
	watcher, err := startGuard(marker, leader.Process.Pid)
	if err != nil {
		stopGuard(leader)
		return nil, err
	}
	return &group{leader: leader, watcher: watcher, marker: marker}, nil
}

// add puts a program that has not started into the group of its owner.
func (p *programs) add(ctx context.Context, job *Job, command *exec.Cmd) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	owner := owner{job, ctx.Done()}
	g := p.groups[owner]
	if g == nil || g.isGone {
		var err error
		if g, err = startGroup(); err != nil {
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
		guard.Sweep(g.marker)
		stopGuard(g.leader)
		stopGuard(g.watcher)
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
