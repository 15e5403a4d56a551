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
