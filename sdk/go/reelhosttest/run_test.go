package reelhosttest_test

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"reelhost"
	"reelhost/reelhosttest"
)

type args struct{ Input string }
type result struct{ Bytes int }

func measure(ctx context.Context, job *reelhost.Job, in args) (*result, error) {
	job.Progress("measuring", 50)
	if in.Input == "" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	files, err := job.Workspace()
	if err != nil {
		return nil, err
	}
	content, err := fs.ReadFile(files.FS(), in.Input)
	if err != nil {
		return nil, &reelhost.TaskError{Type: "invalid_path", Message: err.Error()}
	}
	return &result{len(content)}, nil
}

// [sdk:test]
func TestAHandlerRunsWithoutABroker(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.txt"), []byte("four"), 0o600); err != nil {
		t.Fatal(err)
	}
	done := reelhosttest.Run(t, measure, args{"a.txt"}, reelhosttest.Workspace(dir))
	if done.Err != nil || done.Result.Bytes != 4 || len(done.Progress) != 1 || *done.Progress[0].Percent != 50 {
		t.Errorf("%+v", done)
	}
	outside := reelhosttest.Run(t, measure, args{"../a.txt"}, reelhosttest.Workspace(dir))
	if outside.Err == nil || outside.Err.Type != "invalid_path" {
		t.Errorf("%+v", outside.Err)
	}
	stopped := reelhosttest.Run(t, measure, args{}, reelhosttest.CancelAfter(time.Millisecond))
	if stopped.Err == nil || stopped.Err.Type != "cancelled" {
		t.Errorf("%+v", stopped.Err)
	}
}

func TestAHandlerGetsUnitsAndDependencies(t *testing.T) {
	describe := func(ctx context.Context, job *reelhost.Job, _ args) (string, error) {
		after, err := job.After()
		var first string
		after[0].Outcome(ctx, &first)
		return job.Units["gpu"][0] + first + after[1].Outcome(ctx, nil).Error(), err
	}
	failure := reelhosttest.After(&reelhost.TaskError{Type: "no_audio", Message: "silent"})
	outcome := reelhosttest.Run(t, describe, args{}, reelhosttest.Units("gpu", "1"), reelhosttest.After(" and "), failure)
	if outcome.Result != "1 and silent" {
		t.Error(outcome)
	}
}
