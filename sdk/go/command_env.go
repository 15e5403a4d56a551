package reelhost

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"sync"
)

// startContext calls a function when its command starts. Package exec has no hook for that, but Start asks whether the
// context is done before it reads Env. It asks again when the process exists, which calls onAsked.
type startContext struct {
	context.Context
	once    sync.Once
	onStart func()
	onAsked func()
}

func (c *startContext) Done() <-chan struct{} {
	c.once.Do(c.onStart)
	c.onAsked()
	return c.Context.Done()
}

// setEnv adds the marker to the environment, and returns the function that makes PWD follow Dir at the start. Package
// exec does that only while Env is nil.
func setEnv(command *exec.Cmd, marker string) (updatePWD func()) {
	owner := "REELHOST_OWNER=" + marker
	command.Env = append(command.Environ(), owner)
	first := pwdOf(command.Env)
	return func() {
		// The caller has replaced Env, or chosen a PWD.
		if !slices.Contains(command.Env, owner) || pwdOf(command.Env) != first {
			return
		}
		command.Env = slices.DeleteFunc(slices.Clone(command.Env), isPWD)
		if entry := pwdOf((&exec.Cmd{Dir: command.Dir}).Environ()); entry != "" {
			command.Env = append(command.Env, entry)
		}
	}
}

func isPWD(entry string) bool { return strings.HasPrefix(entry, "PWD=") }

// pwdOf returns the last entry for PWD, which is the one that counts.
func pwdOf(environment []string) string {
	for _, entry := range slices.Backward(environment) {
		if isPWD(entry) {
			return entry
		}
	}
	return ""
}
