package reelhost_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"reelhost"
)

// [sdk:oversized]
func TestAnOversizedRequestFailsAlone(t *testing.T) {
	t.Parallel()
	client := startBroker(t,
		"--limit=max_frame_bytes=256KiB", "--limit=extension_max_frame_bytes=512KiB", "--limit=max_args_bytes=64KiB",
		"--limit=extension_max_args_bytes=384KiB", "--limit=extension_max_result_bytes=384KiB",
	).client()
	// The first one is made before the limit is known.
	for range 2 {
		_, err := client.Enqueue(within(t), "t", object{"a": strings.Repeat("a", 512<<10)}, minute)
		if codeOf(err) != "frame_too_large" || !strings.Contains(err.Error(), "max_frame_bytes is 524288") {
			t.Fatal(err)
		}
		enqueue(t, client, "t", object{"a": strings.Repeat("a", 300<<10)}, minute)
	}
}

// [sdk:own-reply]
func TestAReplyAboutAnotherJobFailsItsRequest(t *testing.T) {
	client := tayClient(t, "enqueued.volatile", "status.completed", "enqueued.volatile")
	if _, err := client.Enqueue(within(t), "t", object{}, minute); codeOf(err) != "protocol_violation" {
		t.Error(err)
	}
	if err := client.Job(strings.Repeat("1", 32)).Outcome(within(t), nil); codeOf(err) != "protocol_violation" {
		t.Error(err)
	}
	if job := enqueue(t, client, "t", object{}, jobOptions{Timeout: time.Minute, ID: "Tay derives its id"}); job.ID != tayJobID {
		t.Error(job.ID)
	}
}

func TestAnEndedContextMakesNoJobButStillCancelsOne(t *testing.T) {
	t.Parallel()
	client := sharedBroker(t).client()
	job := enqueue(t, client, "t", object{}, jobOptions{Timeout: time.Minute, ID: "not UTF-8: \xff\xfe"})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := client.Enqueue(ended, "t", object{}, jobOptions{Timeout: time.Minute, ID: "late"}); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if _, err := client.Status(within(t), reelhost.SubmissionJobID("late")); codeOf(err) != "not_found" {
		t.Error(err)
	}
	job.Cancel(ended, 0)
	if err := job.Outcome(within(t), nil); codeOf(err) != "cancelled" {
		t.Error(err)
	}
}
