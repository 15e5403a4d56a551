package reelhost_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"reelhost"
)

func TestAClientFollowsItsJobsAcrossTheDeathOfTheBroker(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	client := b.client()
	options := reelhost.JobOptions{Timeout: time.Minute, ID: "invoice-42"}
	job := enqueue(t, client, "conformance.echo.v1", map[string]int{"n": 1}, options)
	if job.ID != reelhost.SubmissionJobID("invoice-42") {
		t.Error(job.ID)
	}
	b.kill(syscall.SIGKILL)
	// This one waits for the broker.
	same := make(chan *reelhost.JobHandle, 1)
	go func() {
		again, err := client.Enqueue(within(t), "conformance.echo.v1", map[string]int{"n": 1}, options)
		if err != nil {
			t.Error(err)
		}
		same <- again
	}()
	b.start()
	if again := <-same; again.ID != job.ID {
		t.Errorf("another job: %s", again.ID)
	}
	executor := &reelhost.Executor{}
	conformanceTasks(executor)
	b.run(executor)
	var result struct{ N int }
	if err := job.Outcome(within(t), &result); err != nil || result.N != 1 {
		t.Errorf("%v %+v", err, result)
	}
	// A job that ended long ago has its outcome too; an unknown one says so.
	if err := client.Job(job.ID).Outcome(within(t), nil); err != nil {
		t.Error(err)
	}
	if err := client.Job(strings.Repeat("1", 32)).Outcome(within(t), nil); codeOf(err) != "not_found" {
		t.Errorf("%v", err)
	}
}

func TestAMalformedIDFailsOnlyItsOwnJob(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	client := b.client()
	job := enqueue(t, client, "unserved", none{}, reelhost.JobOptions{Timeout: time.Minute})
	b.kill(syscall.SIGKILL)
	// The next connection renews all watches at once.
	short := client.Job(job.ID[:8])
	b.start()
	if err := short.Outcome(within(t), nil); codeOf(err) != "not_found" || !strings.Contains(err.Error(), "32 lower-case") {
		t.Errorf("%v", err)
	}
	if _, err := job.Cancel(within(t), 0); err != nil {
		t.Fatal(err)
	}
	var cancelled *reelhost.TaskError
	if err := job.Outcome(within(t), nil); !errors.As(err, &cancelled) || cancelled.Type != "cancelled" {
		t.Errorf("%v", err)
	}
}

// [sdk:workspace]
func TestTheJobsOfASessionShareADirectoryThatNoPathLeaves(t *testing.T) {
	b := sharedBroker(t)
	executor := &reelhost.Executor{}
	type file struct{ Path, Text string }
	reelhost.Handle(executor, "write", func(_ context.Context, job *reelhost.Job, in file) (*none, error) {
		files, err := job.Workspace()
		if err != nil {
			return nil, err
		}
		created, err := files.Create(in.Path)
		if err != nil {
			return nil, err
		}
		defer created.Close()
		_, err = created.WriteString(in.Text)
		return nil, err
	}, reelhost.HostSessions)
	b.run(executor)
	client := b.client()
	session, err := client.OpenSession(within(t), "ses-files", "write", map[string]string{"owner": "test"})
	if err != nil || session.State != "open" || session.Labels["owner"] != "test" {
		t.Fatalf("%v %+v", err, session)
	}
	options := reelhost.JobOptions{Timeout: time.Minute, Session: "ses-files"}
	if err := enqueue(t, client, "write", file{"a.txt", "hello"}, options).Outcome(within(t), nil); err != nil {
		t.Error(err)
	}
	if text, err := os.ReadFile(filepath.Join(session.Dir, "a.txt")); err != nil || string(text) != "hello" {
		t.Errorf("%v %s", err, text)
	}
	if err := os.Symlink(b.state, filepath.Join(session.Dir, "out")); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"../a.txt", "/tmp/a.txt", "out/a.txt"} {
		var failed *reelhost.TaskError
		err := enqueue(t, client, "write", file{path, "x"}, options).Outcome(within(t), nil)
		if !errors.As(err, &failed) || failed.Type != "invalid_path" || strings.Contains(failed.Message, session.Dir) {
			t.Errorf("%s: %v", path, err)
		}
	}
	closed, err := client.CloseSession(within(t), "ses-files", time.Second)
	if err != nil || closed.State != "closed" {
		t.Errorf("%v %+v", err, closed)
	}
	if _, err := os.Stat(session.Dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory is still there: %v", err)
	}
}

// [sdk:op]
func TestAnExecutorAddsOpsToTheSessionsOfAJobType(t *testing.T) {
	b := sharedBroker(t)
	executor := &reelhost.Executor{}
	type args struct{ Path string }
	reelhost.HandleOp(executor, "video.compile", "size", func(_ context.Context, job *reelhost.Job, in args) (any, error) {
		files, err := job.Workspace()
		if err != nil {
			return nil, err
		}
		info, err := files.Stat(in.Path)
		if err != nil {
			return nil, err
		}
		return map[string]any{"bytes": info.Size(), "spec": job.Spec}, nil
	}, reelhost.Idempotent)
	noObject := func(context.Context, *reelhost.Job, none) (string, error) { return "a text", nil }
	reelhost.HandleOp(executor, "video.compile", "name", noObject)
	b.run(executor)
	client := b.client()
	const task = "reelbolt.video.compile.v1"
	session, err := client.OpenSession(within(t), "ses-ops", task, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(session.Dir, "a.txt"), []byte("four"), 0o600); err != nil {
		t.Fatal(err)
	}
	for op, want := range map[string]string{
		`{"op":"size","args":{"path":"a.txt","new":1},"session":{"spec":{"a":1}}}`: `{"bytes":4,"spec":{"a":1}}`,
		`{"op":"size","args":{"path":"/etc/passwd"},"session":{}}`:                 "invalid_path",
		`{"op":"size","args":{"path":1},"session":{}}`:                             "invalid_args",
		`{"op":"name","args":{},"session":{}}`:                                     "result_invalid",
	} {
		options := reelhost.JobOptions{Timeout: time.Minute, Session: "ses-ops"}
		var result json.RawMessage
		err := enqueue(t, client, task, json.RawMessage(op), options).Outcome(within(t), &result)
		if got := cmp.Or(codeOf(err), string(result)); got != want {
			t.Errorf("%s: %s, %v", op, got, err)
		}
	}
}

// [sdk:client]
func TestSchedulesAndTheStateOfTheBroker(t *testing.T) {
	b := sharedBroker(t)
	executor := &reelhost.Executor{Software: "test/1"}
	ran := make(chan string, 10)
	reelhost.Handle(executor, "tick", func(_ context.Context, job *reelhost.Job, _ none) (*none, error) {
		ran <- job.ID
		return nil, nil
	}, reelhost.Attributes(map[string]any{"model": "small"}))
	b.run(executor)
	client := b.client()
	hourly := reelhost.Schedule{ID: "s", Task: "tick", Every: time.Hour, Timeout: time.Minute}
	made, err := client.Schedule(within(t), hourly)
	if err != nil || made.Kind != "every" {
		t.Fatalf("%v %+v", err, made)
	}
	id := <-ran
	if ended, err := client.CancelSchedule(within(t), "s"); err != nil || ended.CancelledAt == 0 {
		t.Errorf("%v %+v", err, ended)
	}
	if err := client.Job(id).Outcome(within(t), nil); err != nil {
		t.Error(err)
	}
	var jobs []reelhost.JobInfo
	_, err = client.Inspect(within(t), reelhost.Query{What: "jobs", State: "completed"}, &jobs)
	if err != nil || !slices.ContainsFunc(jobs, func(job reelhost.JobInfo) bool { return job.ID == id }) {
		t.Errorf("%v %+v", err, jobs)
	}
	type runtime struct {
		Software string
		Tasks    map[string]struct{ Attributes map[string]any }
	}
	var runtimes []runtime
	if _, err := client.Inspect(within(t), reelhost.Query{What: "runtimes"}, &runtimes); err != nil ||
		!slices.ContainsFunc(runtimes, func(one runtime) bool {
			return one.Software == "test/1" && one.Tasks["tick"].Attributes["model"] == "small"
		}) {
		t.Errorf("%v %+v", err, runtimes)
	}
}

func TestAMistakeOfAClientIsNamedAtOnce(t *testing.T) {
	b := sharedBroker(t)
	client := b.client()
	for want, enqueue := range map[string]func() error{
		"timeout": func() error {
			_, err := client.Enqueue(within(t), "a", none{}, reelhost.JobOptions{})
			return err
		},
		"$.f": func() error {
			_, err := client.Enqueue(within(t), "a", map[string]any{"f": func() {}}, minute)
			return err
		},
		"args must be an object": func() error {
			_, err := client.Enqueue(within(t), "a", 1, minute)
			return err
		},
	} {
		if err := enqueue(); codeOf(err) != "invalid_enqueue" || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func TestAJobThatNobodyServesSaysSo(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	log := &lockedBuffer{}
	client := b.client()
	client.Log = slog.New(slog.NewTextHandler(log, nil))
	job := enqueue(t, client, "nobody", none{}, minute)
	ctx, cancel := context.WithCancel(within(t))
	go func() {
		defer cancel()
		for log.String() == "" && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
	}()
	if err := job.Outcome(ctx, nil); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if !strings.Contains(log.String(), "no executor serves nobody") {
		t.Error(log.String())
	}
}

// plainTay is a way to the broker on which nobody speaks the extension.
func plainTay(t *testing.T, b *broker) (socket string) {
	t.Helper()
	socket = b.socket + "1"
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("unix", b.socket)
			if err != nil {
				near.Close()
				continue
			}
			go func() {
				defer near.Close()
				io.Copy(near, far)
			}()
			go func() {
				defer far.Close()
				buffer := make([]byte, 64*1024)
				for {
					count, err := near.Read(buffer)
					if err != nil {
						return
					}
					// The name has the same length, and no broker knows it.
					far.Write(bytes.ReplaceAll(buffer[:count], []byte("reelhost.1"), []byte("reelhost.0")))
				}
			}()
		}
	}()
	return socket
}

func TestBothSidesWorkWithAPlainTayBroker(t *testing.T) {
	b := sharedBroker(t)
	socket := plainTay(t, b)
	plain := &broker{t: t, socket: socket}
	executor := &reelhost.Executor{Concurrency: 2}
	conformanceTasks(executor)
	plain.run(executor)
	client := plain.client()
	var result json.RawMessage
	echoed := enqueue(t, client, "conformance.echo.v1", map[string]int{"n": 1}, minute)
	if err := echoed.Outcome(within(t), &result); err != nil || string(result) != `{"n":1}` {
		t.Errorf("%v %s", err, result)
	}
	var failed *reelhost.TaskError
	fails := enqueue(t, client, "conformance.fail.v1", map[string]string{"type": "no", "message": "never"}, minute)
	if err := fails.Outcome(within(t), nil); !errors.As(err, &failed) || failed.Type != "no" || failed.Message != "never" {
		t.Errorf("%v", err)
	}
	waits := enqueue(t, client, "conformance.wait.v1", none{}, minute)
	if _, err := waits.Cancel(within(t), 0); err != nil {
		t.Error(err)
	}
	if err := waits.Outcome(within(t), nil); codeOf(err) != "cancelled" {
		t.Errorf("%v", err)
	}
	// A job whose result cannot be read has not failed.
	extended := &reelhost.Executor{}
	reelhost.Handle(extended, "plain.large.v1", func(context.Context, *reelhost.Job, none) (string, error) {
		return strings.Repeat("x", 400_000), nil
	})
	b.run(extended)
	var unknown *reelhost.BrokerError
	if err := enqueue(t, client, "plain.large.v1", none{}, minute).Outcome(within(t), nil); !errors.As(err, &unknown) {
		t.Errorf("%v", err)
	}
	if _, err := client.OpenSession(within(t), "s", "a", nil); codeOf(err) != "not_supported" {
		t.Errorf("%v", err)
	}
}
