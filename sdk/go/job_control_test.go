package reelhost_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"reelhost"
)

// [sdk:control] [sdk:final]
func TestAFinalFailureEndsItsDependentAndARetryRevivesIt(t *testing.T) {
	b, ctx := startBroker(t), within(t)
	type args struct{ IsFlaky bool }
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, "step", func(_ context.Context, job *reelhost.Job, in args) (string, error) {
		if in.IsFlaky && job.Attempt == 1 {
			return "", &reelhost.TaskError{Type: "no_file", Final: true}
		}
		return job.Cwd, nil
	})
	client := b.client()
	first := enqueue(t, client, "step", args{true}, jobOptions{Timeout: time.Minute, Retries: 2})
	terms := jobOptions{Timeout: time.Minute, After: []string{first.ID}, Priority: 3, Exclusive: true, Cwd: "/clips"}
	terms.Umask = new(int)
	second := enqueue(t, client, "step", args{}, terms)
	if err := client.SetPriority(ctx, second.ID, 4); err != nil {
		t.Fatal(err)
	}
	var stored jobOptions
	_, err := client.Inspect(ctx, reelhost.Query{What: "job", ID: second.ID}, &stored)
	if err != nil || stored.Priority != 4 || !stored.Exclusive || stored.Umask == nil {
		t.Error(stored, err)
	}
	b.run(executor)
	if err := second.Outcome(ctx, nil); codeOf(err) != "dependency_failed" {
		t.Fatal(err)
	}
	if revived, err := client.Retry(ctx, first.ID); !slices.Equal(revived, []string{second.ID}) {
		t.Fatal(revived, err)
	}
	var cwd string
	if err := client.Job(second.ID).Outcome(ctx, &cwd); cwd != "/clips" {
		t.Error(cwd, err)
	}

	_, err = client.Enqueue(ctx, "step", args{}, jobOptions{Timeout: time.Minute, Uses: map[string]int{"tpu": 1}})
	if err == nil || !strings.Contains(err.Error(), "tpu") {
		t.Error(err)
	}
	info, err := client.Schedule(ctx, reelhost.Schedule{
		ID: "july", Task: "step", Cron: "0 12 15 7 *", Timezone: "Europe/Berlin", Timeout: time.Minute, Priority: 1,
	})
	if time.UnixMilli(info.NextAt).UTC().Hour() != 10 {
		t.Error(info, err)
	}
}

func TestACleanupRunsAfterAFailureAndReadsALargeResult(t *testing.T) {
	b, ctx := startBroker(t), within(t)
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, "make", func(_ context.Context, _ *reelhost.Job, in struct{ Size int }) (string, error) {
		if in.Size == 0 {
			return "", &reelhost.TaskError{Type: "empty"}
		}
		return strings.Repeat("x", in.Size), nil
	})
	reelhost.Handle(executor, "clean", func(ctx context.Context, job *reelhost.Job, _ none) (int, error) {
		after, err := job.After()
		if err != nil || codeOf(after[0].Outcome(ctx, nil)) != "empty" {
			return 0, err
		}
		var text string
		err = after[1].Outcome(ctx, &text)
		return len(text), err
	})
	b.run(executor)
	client, once := b.client(), jobOptions{Timeout: time.Minute, Retries: reelhost.NoRetries}
	bad := enqueue(t, client, "make", map[string]int{}, once)
	large := enqueue(t, client, "make", map[string]int{"Size": 200_000}, once)
	terms := jobOptions{Timeout: time.Minute, After: []string{bad.ID, large.ID}, RunIf: "failure"}
	var size int
	if err := enqueue(t, client, "clean", none{}, terms).Outcome(ctx, &size); size != 200_000 {
		t.Error(size, err)
	}
}
