package reelhost_test

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"reelhost"
)

const (
	tayCorpus = "../conformance/corpus/accept/from-tay"
	tayJobID  = "9b120abf30861b8423b982580ee5216b"
)

type object = map[string]any

// tayPeer is the end of a connection that plays Tay's own engine with the messages of the corpus.
type tayPeer struct{ net.Conn }

// listenAsTay returns a socket path, and a function that waits for the first connection.
func listenAsTay(t *testing.T) (string, func() tayPeer) {
	t.Helper()
	if _, err := os.Stat(tayCorpus); err != nil && os.Getenv("CI") == "" {
		t.Skip("there are no golden files beside this module")
	}
	// A socket path may have 100 bytes, so t.TempDir is too long.
	dir, err := os.MkdirTemp("", "go-tay-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	listener, err := net.Listen("unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener.Addr().String(), func() tayPeer {
		conn, err := listener.Accept()
		if err != nil {
			panic(err)
		}
		conn.SetDeadline(time.Now().Add(time.Minute))
		t.Cleanup(func() { conn.Close() })
		return tayPeer{conn}
	}
}

// next returns the next message, or nil at the end of the connection.
func (p tayPeer) next() (message object) {
	var length uint32
	if binary.Read(p, binary.BigEndian, &length) == nil {
		json.NewDecoder(io.LimitReader(p, int64(length))).Decode(&message)
	}
	return message
}

func (p tayPeer) send(message object) {
	message["version"] = 1
	text, _ := json.Marshal(message)
	p.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...))
}

func (p tayPeer) reply(request object, name string) {
	var message object
	text, err := os.ReadFile(filepath.Join(tayCorpus, name+".json"))
	if err = errors.Join(err, json.Unmarshal(text, &message)); err != nil {
		panic(err)
	}
	message["request_id"] = request["request_id"]
	p.send(message)
}

// tayClient returns a client whose requests get these messages of the corpus as replies, in order.
func tayClient(t *testing.T, replies ...string) *reelhost.Client {
	socket, accept := listenAsTay(t)
	go func() {
		peer := accept()
		for _, name := range append([]string{"hello_ok"}, replies...) {
			peer.reply(peer.next(), name)
		}
	}()
	client := &reelhost.Client{Socket: socket}
	t.Cleanup(func() { client.Close() })
	return client
}

// nested returns a value with this many levels, of which the leaf is one.
func nested(levels int) any {
	if levels == 1 {
		return 0
	}
	return object{"a": nested(levels - 1)}
}

func TestTaysUnlimitedAttemptsAreTheLargestNumber(t *testing.T) {
	client := tayClient(t, "status.infinity", "status.completed", "cancelled.infinity")
	for _, most := range []int{65_535, 1} {
		if info, err := client.Status(within(t), tayJobID); err != nil || info.MaxAttempts != most || info.ID != tayJobID {
			t.Errorf("%+v, %v", info, err)
		}
	}
	if _, err := client.Job(tayJobID).Cancel(within(t), 0); err != nil {
		t.Error(err)
	}
}

func TestTaysIntervalHasNoTimeZone(t *testing.T) {
	client := tayClient(t, "scheduled.every", "schedule_cancelled.every")
	schedule := reelhost.Schedule{ID: "heartbeat", Task: "t", Every: time.Minute, Timeout: time.Minute}
	if info, err := client.Schedule(within(t), schedule); err != nil || info.Kind != "every" {
		t.Errorf("%+v, %v", info, err)
	}
	if info, err := client.CancelSchedule(within(t), "heartbeat"); err != nil || info.CancelledAt != 1_767_225_601_000 {
		t.Errorf("%+v, %v", info, err)
	}
}

func TestTaysFailureWithoutItsErrorHasAMessage(t *testing.T) {
	client := tayClient(t, "enqueued.volatile", "status.discarded", "error.task_failed")
	err := enqueue(t, client, "t", object{}, jobOptions{ID: "a", Timeout: time.Minute}).Outcome(within(t), nil)
	var failed *reelhost.TaskError
	if !errors.As(err, &failed) || failed.Type != "task_failed" || failed.Message != "the job was discarded" {
		t.Error(err)
	}
}

func TestTaysMissingResultIsNeitherNullNorAFailureOfTheJob(t *testing.T) {
	err := tayClient(t, "status.completed", "error.result_missing").Job(tayJobID).Outcome(within(t), nil)
	var refused *reelhost.BrokerError
	if !errors.As(err, &refused) || refused.Code != "result_missing" {
		t.Error(err)
	}
}

func TestARequestBeyondTaysLimitsIsNotSent(t *testing.T) {
	client := tayClient(t, "error.capacity")
	var codes []string
	for _, args := range []any{nested(32), object{"a": make([]int, 12_000)}, nested(31)} {
		_, err := client.Enqueue(within(t), "t", args, minute)
		codes = append(codes, codeOf(err))
	}
	if !slices.Equal(codes, []string{"value_limit", "value_limit", "capacity"}) {
		t.Error(codes)
	}
}

func TestAResultBeyondTaysLimitsFailsItsJob(t *testing.T) {
	results := []any{nested(31), nested(32), make([]int, 12_000)}
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, "t", func(_ context.Context, _ *reelhost.Job, args struct{ At int }) (any, error) {
		return results[args.At], nil
	})
	socket, accept := listenAsTay(t)
	(&broker{t: t, socket: socket}).run(executor)
	peer := accept()
	peer.reply(peer.next(), "hello_ok")
	peer.send(object{"type": "tasks_registered", "request_id": peer.next()["request_id"], "tasks": []string{"t"}})
	for at, expected := range []string{"succeeded", "result_invalid", "result_invalid"} {
		id := strconv.Itoa(at)
		peer.send(object{
			"type": "execute", "request_id": id, "reservation_id": id, "execution_id": id,
			"job_id": tayJobID, "task": "t", "args": object{"At": at}, "timeout_ms": 30_000,
		})
		peer.reply(peer.next(), "error.unknown_execution")
		report := peer.next()
		peer.reply(report, "error.unknown_execution")
		if failure, ok := report["error"].(object); ok {
			report = failure
		}
		if report["type"] != expected {
			t.Errorf("result %d: %v", at, report["type"])
		}
	}
}
