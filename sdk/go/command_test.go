package reelhost_test

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	"reelhost"
)

func TestTheEnvironmentOfAProgram(t *testing.T) {
	t.Parallel()
	b, folder := sharedBroker(t), t.TempDir()
	cases := []struct {
		name, pwd, path string
		change          func(*exec.Cmd)
	}{
		{"Dir alone", folder, os.Getenv("PATH"), func(*exec.Cmd) {}},
		{"an added variable", folder, os.Getenv("PATH"), func(c *exec.Cmd) { c.Env = append(c.Env, "LANG=C") }},
		{"a chosen PWD", "/chosen", os.Getenv("PATH"), func(c *exec.Cmd) { c.Env = append(c.Env, "PWD=/chosen") }},
		{"a new Env", "", "", func(c *exec.Cmd) { c.Env = []string{"LANG=C"} }},
	}
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, "environment", func(ctx context.Context, job *reelhost.Job, _ none) (*none, error) {
		for _, each := range cases {
			command := job.Command(ctx, "env", "-0")
			command.Dir = folder
			each.change(command)
			output, err := command.Output()
			if err != nil {
				return nil, err
			}
			seen := map[string]string{}
			for entry := range strings.SplitSeq(string(output), "\x00") {
				name, value, _ := strings.Cut(entry, "=")
				seen[name] = value
			}
			if seen["PWD"] != each.pwd || seen["PATH"] != each.path {
				t.Errorf("%s: PWD=%s PATH=%s", each.name, seen["PWD"], seen["PATH"])
			}
		}
		return nil, nil
	})
	b.run(executor)
	if err := enqueue(t, b.client(), "environment", none{}, minute).Outcome(within(t), nil); err != nil {
		t.Fatal(err)
	}
}

func TestAProgramRunsAndIsCancelledWithoutAShell(t *testing.T) {
	b := sharedBroker(t)
	reelhost.SetGuardShell("/no/shell")
	defer reelhost.SetGuardShell("/bin/sh")
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, "no-shell", func(ctx context.Context, job *reelhost.Job, _ none) (string, error) {
		ctx, cancel := context.WithCancel(ctx)
		command := job.Command(ctx, "sleep", "60")
		err := command.Start()
		cancel()
		if err != nil {
			return "", err
		}
		return command.Wait().Error(), nil
	})
	b.run(executor)
	var end string
	if err := enqueue(t, b.client(), "no-shell", none{}, minute).Outcome(within(t), &end); end != "signal: terminated" {
		t.Errorf("%q, %v", end, err)
	}
}
