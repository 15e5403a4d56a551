package reelhost_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"reelhost"
)

// repository is the checkout that has the broker. A module zip has none.
const repository = "../.."

// broker is a real broker process.
type broker struct {
	t       *testing.T
	socket  string
	state   string
	options []string
	command *exec.Cmd
}

// shared is the broker of all tests that do not kill theirs. TestMain ends it.
var shared struct {
	sync.Mutex
	*broker
}

func sharedBroker(t *testing.T) *broker {
	t.Helper()
	shared.Lock()
	defer shared.Unlock()
	if shared.broker == nil {
		shared.broker = newBroker(t)
	}
	return &broker{t: t, socket: shared.socket, state: shared.state}
}

func startBroker(t *testing.T, options ...string) *broker {
	t.Helper()
	b := newBroker(t, options...)
	t.Cleanup(b.end)
	return b
}

func (b *broker) end() {
	b.kill(syscall.SIGTERM)
	os.RemoveAll(filepath.Dir(b.socket))
}

// newBroker starts the broker of this checkout. Without one the test is skipped, but not on a build server.
func newBroker(t *testing.T, options ...string) *broker {
	t.Helper()
	if _, err := os.Stat(filepath.Join(repository, "broker/dist")); err != nil {
		if os.Getenv("CI") != "" {
			t.Fatal("there is no built broker")
		}
		t.Skip("there is no built broker beside this module")
	}
	// A socket path may have 100 bytes, so t.TempDir is too long.
	dir, err := os.MkdirTemp("", "go-sdk-")
	if err != nil {
		t.Fatal(err)
	}
	b := &broker{t: t, socket: filepath.Join(dir, "s"), state: filepath.Join(dir, "state"), options: options}
	b.start()
	return b
}

func (b *broker) start() {
	b.t.Helper()
	script := filepath.Join(repository, "broker/cli/bin/reelhost.js")
	b.command = exec.Command("node", script, "broker", "--socket", b.socket, "--state-dir", b.state)
	b.command.Args = append(b.command.Args, b.options...)
	output, err := b.command.StderrPipe()
	if err == nil {
		err = b.command.Start()
	}
	if err != nil {
		b.t.Fatal(err)
	}
	lines := bufio.NewReader(output)
	for said := ""; ; {
		line, err := lines.ReadString('\n')
		said += line
		if err != nil {
			b.t.Fatalf("the broker ended before it was ready: %v\n%s", err, said)
		}
		if strings.Contains(line, "broker.ready") {
			break
		}
	}
	go io.Copy(io.Discard, lines)
}

func (b *broker) kill(signal os.Signal) {
	b.command.Process.Signal(signal)
	b.command.Wait()
}

func (b *broker) client() *reelhost.Client {
	client := &reelhost.Client{Socket: b.socket, Timeout: patience}
	b.t.Cleanup(func() { client.Close() })
	return client
}

// run runs an executor until the test ends, or until the returned function is called.
func (b *broker) run(executor *reelhost.Executor) (stop func() error) {
	executor.Socket = b.socket
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- executor.Run(ctx) }()
	stopped := false
	stop = func() error {
		if stopped {
			return nil
		}
		stopped = true
		cancel()
		return <-ended
	}
	b.t.Cleanup(func() {
		if err := stop(); err != nil {
			b.t.Error(err)
		}
	})
	return stop
}

// patience only ends a test that hangs. With the race detector on a busy machine, a few megabytes take a minute.
const patience = 4 * time.Minute

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

var minute = reelhost.JobOptions{Timeout: time.Minute}

// codeOf returns the code or the type of an error, or an empty text.
func codeOf(err error) string {
	var refused *reelhost.BrokerError
	if errors.As(err, &refused) {
		return refused.Code
	}
	var failed *reelhost.TaskError
	if errors.As(err, &failed) {
		return failed.Type
	}
	return ""
}

type jobOptions = reelhost.JobOptions

func enqueue(t *testing.T, client *reelhost.Client, task string, args any, options jobOptions) *reelhost.JobHandle {
	t.Helper()
	job, err := client.Enqueue(within(t), task, args, options)
	if err != nil {
		t.Fatal(err)
	}
	return job
}
