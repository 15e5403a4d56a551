package reelhost_test

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"reelhost"
)

// [sdk:outlives]
func TestLeftoversMayFinishAndKilledOnesAreNamed(t *testing.T) {
	b := sharedBroker(t)
	log := &lockedBuffer{}
	executor := &reelhost.Executor{Log: slog.New(slog.NewTextHandler(log, nil))}
	reelhost.Handle(executor, "leftovers", func(ctx context.Context, job *reelhost.Job, in struct{ Argv []string }) (*none, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return child(ctx, job, in)
	})
	b.run(executor)
	file := filepath.Join(t.TempDir(), "out")
	run := func(script string) {
		args := map[string][]string{"argv": {"sh", "-c", script, file}}
		if err := enqueue(t, b.client(), "leftovers", args, minute).Outcome(within(t), nil); err != nil {
			t.Fatal(err)
		}
	}
	// Without an environment, only its group gives it away.
	run(`env -i /bin/sh -c '/bin/sleep 0.2; echo late > "$0"' "$0" &`)
	if text, _ := os.ReadFile(file); string(text) != "late\n" {
		t.Errorf("the file has %q", text)
	}
	reelhost.SetLeftoverGrace(200 * time.Millisecond)
	defer reelhost.SetLeftoverGrace(5 * time.Second)
	run(`sleep 60 &`)
	if strings.Count(log.String(), "killed ") != 1 {
		t.Errorf("the log has %q", log.String())
	}
}

func TestEachProgramThatLeavesTheGroupGetsSIGTERMDespiteDaemons(t *testing.T) {
	if _, err := exec.LookPath("timeout"); err != nil {
		t.Skip("needs timeout")
	}
	reelhost.SetKillAfter(30 * time.Second)
	defer reelhost.SetKillAfter(time.Second)
	b := sharedBroker(t)
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, "steps", func(ctx context.Context, job *reelhost.Job, _ none) (heard string, err error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var outputs []io.Reader
		for range 2 {
			script := `trap 'trap "" TERM; echo TERM; exit' TERM; echo; while :; do sleep 0.1; done`
			command := job.DaemonCommand(ctx, "timeout", "60", "sh", "-c", script)
			output, err := command.StdoutPipe()
			if err = cmp.Or(err, command.Start()); err != nil {
				return "", err
			}
			defer command.Wait()
			output.Read(make([]byte, 1))
			outputs = append(outputs, output)
		}
		cancel()
		text, err := io.ReadAll(io.MultiReader(outputs...))
		return string(text), err
	})
	b.run(executor)
	var heard string
	if err := enqueue(t, b.client(), "steps", none{}, minute).Outcome(within(t), &heard); err != nil {
		t.Fatal(err)
	}
	if heard != "TERM\nTERM\n" {
		t.Errorf("the programs wrote %q", heard)
	}
}
