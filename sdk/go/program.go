package reelhost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Tests shorten these.
var (
	// killAfter is how long a process may take to end after SIGTERM.
	killAfter = 5 * time.Second
	// leftoverGrace is how long the processes that a program leaves behind may go on, such as the xz of `> >(xz > out.xz)`.
	leftoverGrace = 5 * time.Second
)

// killAfterStopping replaces killAfter in an executor that stops, which has less time.
const killAfterStopping = 2 * time.Second

// lastMarker numbers the groups of this process.
var lastMarker atomic.Uint64

// programs has the process groups of an executor.
type programs struct {
	mu     sync.Mutex
	groups map[owner]*group
}

// owner is what ends a group: the job, or a context of it before.
type owner struct {
	job          *Job
	done         <-chan struct{}
	keepsDaemons bool
}

// group has the programs of one owner.
type group struct {
	ctx context.Context
	job *Job
	// marker is the value of REELHOST_OWNER for its programs.
	marker string
	// Each group has two idle shells named reelhost-guard. leader only holds the process group, so that a program is
	// guarded before it starts. guard stays outside, where a program's `kill -KILL 0` cannot reach it. Both are nil in
	// an image without a shell.
	leader, guard *exec.Cmd
	ended         sync.Once

	mu   sync.Mutex
	tree processTree
	// killAt is zero until the processes have got SIGTERM.
	killAt time.Time
	isGone bool
}

func startGroup(ctx context.Context, owner owner) (*group, error) {
	g := &group{ctx: ctx, job: owner.job, marker: fmt.Sprintf("%s:%d:", instanceID, lastMarker.Add(1))}
	if owner.keepsDaemons {
		// The broker would keep the resources of a dead executor for as long as a daemon carries its id.
		g.marker = "daemon:" + g.marker
	}
	g.tree.marker, g.tree.keepsDaemons = g.marker, owner.keepsDaemons
	var err error
	if g.leader, err = startGuard(processTree{}); errors.Is(err, fs.ErrNotExist) {
		return g, nil
	} else if err != nil {
		return nil, err
	}
	g.tree.group, g.tree.leader = g.leader.Process.Pid, g.leader.Process.Pid
	g.tree.endLeader = sync.OnceFunc(func() {
		g.leader.Process.Kill()
		g.leader.Wait()
	})
	if g.guard, err = startGuard(g.tree); err != nil {
		stopGuard(g.leader)
		return nil, err
	}
	return g, nil
}

// add puts a program that has not started into the group of its owner, and returns the group's marker.
func (p *programs) add(ctx context.Context, owner owner, command *exec.Cmd) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.groups[owner]
	if g == nil {
		var err error
		if g, err = startGroup(ctx, owner); err != nil {
			return "", err
		}
		p.groups[owner] = g
		context.AfterFunc(ctx, func() { p.follow(owner, g) })
	}
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if g.leader != nil {
		command.SysProcAttr.Pgid = g.leader.Process.Pid
	}
	command.Cancel = func() error {
		owner.job.notes.cancelled.Store(command.Process.Pid, true)
		g.terminate(command.Process.Pid)
		return nil
	}
	return g.marker, nil
}

// terminate sends SIGTERM once, however many programs the group has. Without a guard, program leads its own group.
func (g *group) terminate(program int) {
	// A shutdown may have ended a script while its job still has time, and left the commands of its steps behind.
	if g.job.outputDir != "" && (g.job.isStopped() || g.job.runner.isStopping()) {
		g.job.markEnding(true)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isGone {
		return
	}
	if g.killAt.IsZero() {
		g.killAt = time.Now().Add(killAfter)
		if context.Cause(g.ctx) == ErrStopping {
			g.killAt = time.Now().Add(min(killAfter, killAfterStopping))
			// This lets the job's steps keep their time to save. It needs the link, which may be waiting for g.mu.
			go g.job.update(func(now *progress) { *now = progress{Stage: "stopping", Ending: true} })
		}
		if g.guard == nil {
			g.tree.group = program
		}
		g.tree.terminate()
	}
	if program != 0 {
		g.tree.terminateOwnGroup(program)
	}
}

func (g *group) state() (processTree, time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.tree, g.killAt
}

// follow ends a group whose context has ended. Package exec has called Cancel by then, if a program still runs.
func (p *programs) follow(owner owner, g *group) {
	time.Sleep(100 * time.Millisecond)
	p.end(owner, g)
}

// end ends all that the programs of a group have started, and returns when it is gone.
func (p *programs) end(owner owner, g *group) {
	g.ended.Do(func() {
		if g.outlastsGrace() {
			g.terminate(0)
			tree, killAt := g.state()
			tree.await(func() bool { return time.Now().After(killAt) })
			tree.kill()
		}
		p.mu.Lock()
		delete(p.groups, owner)
		p.mu.Unlock()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.isGone = true
		if g.guard != nil {
			syscall.Kill(-g.tree.group, syscall.SIGKILL)
			g.tree.endLeader()
			stopGuard(g.guard)
		}
	})
}

// outlastsGrace lets leftover processes finish, unless the job is stopped. It names the late ones in the job's log.
func (g *group) outlastsGrace() bool {
	isStopped := func() bool {
		select {
		case <-g.job.stopped:
			return true
		default:
			_, killAt := g.state()
			return !killAt.IsZero()
		}
	}
	tree, _ := g.state()
	until := time.Now().Add(leftoverGrace)
	names := tree.await(func() bool { return isStopped() || time.Now().After(until) })
	if len(names) > 0 && !isStopped() {
		g.job.Log.Warn("killed " + strings.Join(names, ", ") + ", still running " + leftoverGrace.String() + " after its program had exited")
	}
	return len(names) > 0
}

// kill sends SIGKILL to the programs of an execution, and does not wait for them.
func (p *programs) kill(executionID string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for owner, g := range p.groups {
		if owner.job.executionID == executionID {
			tree, _ := g.state()
			for _, process := range tree.members() {
				syscall.Kill(process.pid, syscall.SIGKILL)
			}
		}
	}
}

// endOf ends all groups of a job, or of all jobs if it is nil.
func (p *programs) endOf(job *Job) {
	p.mu.Lock()
	groups := maps.Clone(p.groups)
	p.mu.Unlock()
	var ending sync.WaitGroup
	for owner, g := range groups {
		if job == nil || owner.job == job {
			ending.Add(1)
			go func() {
				defer ending.Done()
				p.end(owner, g)
			}()
		}
	}
	ending.Wait()
}
