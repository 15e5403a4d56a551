package reelhost_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"reelhost"
)

// [sdk:task] [sdk:numbers]
func TestAJobRunsAndItsExactResultArrives(t *testing.T) {
	b := sharedBroker(t)
	executor := &reelhost.Executor{}
	conformanceTasks(executor)
	b.run(executor)
	client := b.client()
	args := json.RawMessage(`{"z":1180591620717411303424,"a":1.0,"<b>":"ä\u0000"}`)
	var result json.RawMessage
	if err := enqueue(t, client, "conformance.echo.v1", args, minute).Outcome(within(t), &result); err != nil {
		t.Fatal(err)
	}
	if string(result) != string(args) {
		t.Errorf("%s instead of %s", result, args)
	}
}

// brittle is a result and an error whose methods panic.
type brittle struct{}

func (brittle) MarshalJSON() ([]byte, error) { panic("no JSON") }
func (brittle) Error() string                { panic("no words") }

// [sdk:failure] [sdk:result] [sdk:args]
func TestAFailureArrivesAsTheHandlerSaidIt(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	executor := &reelhost.Executor{Concurrency: 4}
	long := strings.Repeat("https://h/o?sig=1 ", 200) + strings.Repeat(" ", 18_000_000)
	tasks := map[string]func() (any, error){
		"wrapped": func() (any, error) {
			err := &reelhost.TaskError{Type: "no_audio", Message: "silence", Retryable: true, Details: map[string]any{"at": 3.5}}
			return nil, errors.Join(errors.New("clip 3"), err)
		},
		"secret":  func() (any, error) { return nil, errors.New(`Get "https://ana:pw@store.example/a?sig=abc": refused`) },
		"panic":   func() (any, error) { panic("broken") },
		"marshal": func() (any, error) { return brittle{}, nil },
		"words":   func() (any, error) { return nil, brittle{} },
		"long":    func() (any, error) { return nil, errors.New(long) },
		"exit":    func() (any, error) { runtime.Goexit(); return nil, nil },
		"nan":     func() (any, error) { return map[string]any{"peaks": []any{1, func() {}}}, nil },
		"exec":    func() (any, error) { return exec.Command("sh", "-c", "echo one >&2; echo two >&2; exit 3").Output() },
		"large":   func() (any, error) { return strings.Repeat("x", 5_000_000), nil },
	}
	for name, run := range tasks {
		reelhost.Handle(executor, name, func(context.Context, *reelhost.Job, none) (any, error) { return run() })
	}
	b.run(executor)
	client := b.client()
	for name, want := range map[string]reelhost.TaskError{
		"wrapped": {Type: "no_audio", Message: "clip 3\nsilence", Retryable: true, Details: map[string]any{"at": 3.5}},
		"secret":  {Type: "Error", Message: `Get "https://[redacted]@store.example/a?[redacted]": refused`},
		"panic":   {Type: "panic", Message: "broken"},
		"marshal": {Type: "panic", Message: "no JSON"},
		"words":   {Type: "panic", Message: "no words"},
		"long":    {Type: "Error", Message: strings.Repeat("https://h/o?[redacted] ", 200)[:3997] + "…"},
		"exit":    {Type: "panic", Message: "the handler ended its goroutine"},
		"nan":     {Type: "result_invalid", Message: "the result cannot be sent: $.peaks[1]: json: unsupported type: func()"},
		"exec":    {Type: "command_failed", Message: "exit status 3: two"},
		"large":   {Type: "result_too_large", Message: "the result has 5000002 bytes; the limit is 4259840"},
	} {
		var failed *reelhost.TaskError
		if err := enqueue(t, client, name, none{}, jobOptions{Timeout: patience}).Outcome(within(t), nil); !errors.As(err, &failed) {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if failed.Type != want.Type || failed.Message != want.Message || failed.Retryable != want.Retryable ||
			len(failed.Details) != len(want.Details) {
			t.Errorf("%s: %+v", name, failed)
		}
	}
	wrong := enqueue(t, client, "wrapped", map[string]int{"inptu": 1}, minute).Outcome(within(t), nil)
	if wrong == nil || !strings.Contains(wrong.Error(), "inptu") {
		t.Errorf("a misspelled argument: %v", wrong)
	}
}

// [sdk:resume]
func TestAJobRunsOnceAcrossTheDeathOfTheBroker(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	var runs atomic.Int32
	started, release := make(chan bool, 2), make(chan bool)
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, "slow", func(context.Context, *reelhost.Job, none) (int32, error) {
		started <- true
		<-release
		return runs.Add(1), nil
	})
	b.run(executor)
	job := enqueue(t, b.client(), "slow", none{}, minute)
	<-started
	b.kill(syscall.SIGKILL)
	// The report is made while there is no broker.
	close(release)
	b.start()
	var count int
	if err := job.Outcome(within(t), &count); err != nil || count != 1 || runs.Load() != 1 {
		t.Errorf("%v, result %d, %d runs", err, count, runs.Load())
	}
}

// [sdk:program]
func TestACancelReachesTheGrandchildren(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, "tree", func(ctx context.Context, job *reelhost.Job, _ none) (*none, error) {
		// The shell is gone before its child, which ignores SIGTERM.
		command := job.Command(ctx, "sh", "-c", `(trap "" TERM; echo ready; while :; do sleep 0.1; done) & echo $!; wait`)
		output, err := command.StdoutPipe()
		if err == nil {
			err = command.Start()
		}
		if err != nil {
			return nil, err
		}
		text := make([]byte, 0, 64)
		for bytes.Count(text, []byte("\n")) < 2 {
			count, err := output.Read(text[len(text):cap(text)])
			if err != nil {
				return nil, err
			}
			text = text[:len(text)+count]
		}
		job.Progress("running", -1)
		job.Detail(strings.TrimSpace(strings.Replace(string(text), "ready", "", 1)))
		return nil, command.Wait()
	})
	stop := b.run(executor)
	job := enqueue(t, b.client(), "tree", none{}, minute)
	pid := 0
	for progress := range job.Progress(within(t)) {
		if pid, _ = strconv.Atoi(progress.Detail); pid > 0 {
			break
		}
	}
	if pid == 0 || syscall.Kill(pid, 0) != nil {
		t.Fatalf("the grandchild %d does not run", pid)
	}
	if _, err := job.Cancel(within(t), 0); err != nil {
		t.Fatal(err)
	}
	if err := job.Outcome(within(t), nil); codeOf(err) != "cancelled" {
		t.Errorf("%v", err)
	}
	stop()
	for syscall.Kill(pid, 0) == nil && !isZombie(pid) {
		time.Sleep(10 * time.Millisecond)
	}
}

// isZombie: a dead orphan waits for a parent that may never look after it, as in some containers.
func isZombie(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err == nil && bytes.Contains(stat, []byte(") Z "))
}

// lockedBuffer is a log that several goroutines write.
type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(text []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(text)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// [sdk:log]
func TestAJobThatIgnoresItsCancelIsNamedAndGivesItsSlotBack(t *testing.T) {
	reelhost.SetPatience(50 * time.Millisecond)
	defer reelhost.SetPatience(10 * time.Second)
	b := sharedBroker(t)
	log := &lockedBuffer{}
	executor := &reelhost.Executor{Log: slog.New(slog.NewTextHandler(log, nil)), OnStuck: reelhost.StuckAbandon}
	conformanceTasks(executor)
	started, release := make(chan bool), make(chan bool)
	reelhost.Handle(executor, "deaf", func(context.Context, *reelhost.Job, none) (*none, error) {
		started <- true
		<-release
		return nil, nil
	})
	b.run(executor)
	defer close(release)
	client := b.client()
	job := enqueue(t, client, "deaf", none{}, minute)
	<-started
	if stopped, err := job.Cancel(within(t), 20*time.Second); err != nil || !stopped {
		t.Errorf("%v %v", stopped, err)
	}
	if err := enqueue(t, client, "conformance.echo.v1", none{}, minute).Outcome(within(t), nil); err != nil {
		t.Error(err)
	}
	if !strings.Contains(log.String(), job.ID) || !strings.Contains(log.String(), "still runs") {
		t.Error(log.String())
	}
}

// [sdk:cancel]
func TestTheContextSaysWhyAJobMustStop(t *testing.T) {
	b := sharedBroker(t)
	causes := make(chan error, 1)
	started := make(chan bool, 1)
	executor := &reelhost.Executor{Grace: time.Millisecond}
	reelhost.Handle(executor, "ask", func(ctx context.Context, job *reelhost.Job, _ none) (*none, error) {
		started <- true
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return nil, ctx.Err()
	})
	stop := b.run(executor)
	client := b.client()
	for want, end := range map[error]func(*reelhost.JobHandle){
		reelhost.ErrCancelled: func(job *reelhost.JobHandle) { job.Cancel(within(t), 0) },
		reelhost.ErrTimeout:   func(*reelhost.JobHandle) {},
	} {
		timeout := time.Minute
		if want == reelhost.ErrTimeout {
			timeout = 100 * time.Millisecond
		}
		job := enqueue(t, client, "ask", none{}, reelhost.JobOptions{Timeout: timeout})
		<-started
		end(job)
		if cause := <-causes; cause != want {
			t.Errorf("%v instead of %v", cause, want)
		}
	}
	if _, err := client.OpenSession(within(t), "ses-1", "ask", nil); err != nil {
		t.Fatal(err)
	}
	enqueue(t, client, "ask", none{}, reelhost.JobOptions{Timeout: time.Minute, Session: "ses-1"})
	<-started
	if _, err := client.CloseSession(within(t), "ses-1", time.Second); err != nil {
		t.Error(err)
	}
	if cause := <-causes; cause != reelhost.ErrSessionClosed {
		t.Errorf("%v", cause)
	}
	enqueue(t, client, "ask", none{}, minute)
	<-started
	stop()
	if cause := <-causes; cause != reelhost.ErrStopping {
		t.Errorf("%v", cause)
	}
}

type process struct {
	*exec.Cmd
	log *bufio.Reader
}

// subject starts this test as an executor process.
func subject(t *testing.T, socket string, stdin *os.File) process {
	t.Helper()
	command := exec.Command(os.Args[0])
	log, err := command.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	command.Env = append(os.Environ(), "REELHOST_SUBJECT=1", "GORACE=atexit_sleep_ms=0", "TAY_SOCKET_PATH="+socket)
	command.Stdin = stdin
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		command.Process.Kill()
		command.Wait()
	})
	return process{command, bufio.NewReader(log)}
}

// [sdk:stop]
func TestAnExecutorThatStopsLetsItsIdempotentJobGo(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	client := b.client()
	first := subject(t, b.socket, nil)
	job := enqueue(t, client, "subject.once.v1", none{}, minute)
	for range job.Progress(within(t)) {
		break
	}
	second := subject(t, b.socket, nil)
	// The first signal begins the stop, another one ends the grace of the job.
	ended := make(chan error)
	go func() { ended <- first.Wait() }()
	for isRunning := true; isRunning; {
		first.Process.Signal(syscall.SIGTERM)
		select {
		case err := <-ended:
			isRunning = false
			if err != nil {
				t.Errorf("the exit code is not 0: %v", err)
			}
		case <-time.After(50 * time.Millisecond):
		}
	}
	var pid int
	// The second executor runs the job to its end when it is told to.
	for progress := range job.Progress(within(t)) {
		if progress.Stage == strconv.Itoa(second.Process.Pid) {
			break
		}
	}
	second.Process.Signal(syscall.SIGUSR1)
	if err := job.Outcome(within(t), &pid); err != nil || pid != second.Process.Pid {
		t.Errorf("%v, ran in %d, not in %d", err, pid, second.Process.Pid)
	}
}

func TestAnExecutorEndsWithTheParentThatHoldsItsStandardInput(t *testing.T) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "ours"), os.NewFile(uintptr(pair[1]), "theirs")
	syscall.CloseOnExec(pair[0])
	missing := t.TempDir() + "/none"
	held, free := subject(t, missing, theirs), subject(t, missing, nil)
	// Its first log line comes when it listens to signals.
	free.log.ReadString('\n')
	theirs.Close()
	ours.Close()
	if err := held.Wait(); err != nil {
		t.Error(err)
	}
	if err := free.Process.Signal(syscall.Signal(0)); err != nil {
		t.Errorf("an executor with /dev/null as its standard input has ended: %v", err)
	}
	free.Process.Signal(syscall.SIGTERM)
	if err := free.Wait(); err != nil {
		t.Error(err)
	}
}

func TestAnExecutorThatCannotBeginSaysSo(t *testing.T) {
	executor := &reelhost.Executor{Socket: "relative"}
	reelhost.Handle(executor, "a", wait)
	if err := executor.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "absolute") {
		t.Error(err)
	}
	if err := (&reelhost.Executor{}).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "no tasks") {
		t.Error(err)
	}
	closing := &reelhost.Executor{}
	reelhost.HandleOp(closing, "video.compile", "close", wait)
	if err := closing.Run(t.Context()); err == nil || !strings.Contains(err.Error(), `"close" ends the session`) {
		t.Error(err)
	}
	for _, ops := range [][]string{nil, {"waveform", "waveform"}} {
		twice := &reelhost.Executor{}
		for _, op := range ops {
			reelhost.HandleOp(twice, "video.compile", op, wait)
		}
		if ops == nil {
			reelhost.HandleOp(twice, "video.compile", "waveform", wait)
			reelhost.Handle(twice, "reelbolt.video.compile.v1", wait)
		}
		if err := twice.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "served twice") {
			t.Error(err)
		}
	}
}

func TestASocketOfAnotherUserIsNotTrusted(t *testing.T) {
	dir, err := os.MkdirTemp("", "go-sdk-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	listener, err := net.Listen("unix", dir+"/s")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	client := &reelhost.Client{Socket: dir + "/s", Timeout: 100 * time.Millisecond}
	defer client.Close()
	ctx := within(t)
	// On a busy machine, the first requests may time out before the client has looked at the socket.
	for _, err = client.Status(ctx, "x"); codeOf(err) == "request_timeout"; {
		_, err = client.Status(ctx, "x")
	}
	if codeOf(err) != "socket_forbidden" {
		t.Errorf("%v", err)
	}
}
