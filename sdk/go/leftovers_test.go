package reelhost_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"reelhost"
)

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
