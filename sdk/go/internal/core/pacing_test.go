package core

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

var largeText = json.RawMessage(`"` + strings.Repeat("a", windowBytes) + `"`)

// wantFrames compares the type and the job of each frame, and returns the request id of the first.
func wantFrames(t *testing.T, frames []byte, want string) (requestID string) {
	t.Helper()
	reader := frameReader{bytes: frames, limit: len(frames)}
	var got []string
	for payload, _ := reader.next(); payload != nil; payload, _ = reader.next() {
		message, _ := readMessage(payload)
		if got = append(got, message.Type+":"+message.JobID); len(got) == 1 {
			requestID = message.RequestID
		}
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("got %v, want %s", got, want)
	}
	return requestID
}

func TestACancelOvertakesLargeRequestsButNotItsOwnJob(t *testing.T) {
	now := time.Unix(1, 0)
	client := NewClient(Config{Random: func() float64 { return 0 }})
	sends := func(want string) string {
		t.Helper()
		out, _, _ := client.Take()
		return wantFrames(t, out, want)
	}
	connect := func() {
		client.Opened(now)
		terms := []field{{"extensions", []string{Extension}}, {"limits", Limits{MaxFrameBytes: 8 << 20}}}
		client.Received(now, appendMessage(nil, "hello_ok", sends("hello:"), terms))
	}
	client.Start(now)
	connect()
	var last *Request
	for _, id := range []string{"a", "b", "c"} {
		last = &Request{Kind: "enqueue", Fields: map[string]any{"args": largeText, "job_id": id}}
		client.Add(now, last)
	}
	for _, id := range []string{"c", "other"} {
		client.Add(now, &Request{Kind: "cancel", Fields: map[string]any{"job_id": id}})
	}
	sends("enqueue:a cancel:other")
	client.Lost(now, nil)
	now = now.Add(time.Second)
	client.Rang(now)
	connect()
	for _, want := range []string{"enqueue:a cancel:other", "enqueue:b"} {
		client.Received(now, appendMessage(nil, "enqueued", sends(want), nil))
	}
	sends("enqueue:c cancel:c")
	if !last.AdvancedAt.Equal(now) {
		t.Errorf("its timeout counts from %v", last.AdvancedAt)
	}
}

func TestAPongOvertakesLargeResults(t *testing.T) {
	var outbox Outbox
	frames := appendMessage(nil, "started", "1", nil)
	for _, id := range []string{"a", "b"} {
		frames = appendMessage(frames, "succeeded", id, []field{{"job_id", id}, {"result", largeText}})
	}
	outbox.Add(frames)
	batch, _ := outbox.Take()
	wantFrames(t, batch, "started: succeeded:a")
	outbox.Add(appendMessage(nil, "pong", "2", nil))
	for at, want := range []string{"pong:", "succeeded:b"} {
		batch, hasMore := outbox.Take()
		wantFrames(t, batch, want)
		if hasMore != (at == 0) {
			t.Errorf("more after %s: %v", want, hasMore)
		}
	}
}
