package reelhost_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"math"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"testing"
	"time"

	"reelhost"
)

// TestMain makes this binary an executor when a test starts it as one: the tests need real processes to kill.
func TestMain(m *testing.M) {
	if os.Getenv("REELHOST_SUBJECT") == "" {
		slog.SetLogLoggerLevel(slog.LevelError)
		reelhost.SetKillAfter(time.Second)
		code := m.Run()
		if shared.broker != nil {
			shared.end()
		}
		os.Exit(code)
	}
	executor := &reelhost.Executor{Concurrency: 4, Software: "go-subject/1"}
	conformanceTasks(executor)
	reelhost.Handle(executor, "subject.once.v1", once, reelhost.Idempotent)
	reelhost.Main(executor)
}

// once returns the process that ran it, when that process gets SIGUSR1.
func once(ctx context.Context, job *reelhost.Job, _ none) (int, error) {
	told := make(chan os.Signal, 1)
	signal.Notify(told, syscall.SIGUSR1)
	job.Progress(strconv.Itoa(os.Getpid()), 0)
	select {
	case <-told:
		return os.Getpid(), nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

type none struct{}

func conformanceTasks(executor *reelhost.Executor) {
	reelhost.Handle(executor, "conformance.echo.v1", echo)
	reelhost.Handle(executor, "conformance.fail.v1", fail)
	reelhost.Handle(executor, "conformance.sleep.v1", sleep)
	reelhost.Handle(executor, "conformance.wait.v1", wait)
	reelhost.Handle(executor, "conformance.odd.v1", odd)
	reelhost.Handle(executor, "conformance.progress.v1", progress)
	reelhost.Handle(executor, "conformance.child.v1", child)
	reelhost.Handle(executor, "conformance.context.v1", jobContext)
}

func jobContext(ctx context.Context, job *reelhost.Job, _ none) (map[string]any, error) {
	after, err := job.After()
	ends := []map[string]any{}
	for _, each := range after {
		var value any
		var failure *reelhost.TaskError
		if err := each.Outcome(ctx, &value); errors.As(err, &failure) {
			value = failure.Type
		} else if err != nil {
			return nil, err
		}
		ends = append(ends, map[string]any{"id": each.ID, "state": each.State, "failed": each.Failed, "value": value})
	}
	return map[string]any{"units": job.Units, "after": ends}, err
}

// odd returns a number that JSON has not.
func odd(context.Context, *reelhost.Job, none) (float64, error) { return math.NaN(), nil }

func progress(_ context.Context, job *reelhost.Job, args struct{ Count int }) (*none, error) {
	for i := range args.Count {
		job.Progress("counting", float64(i))
	}
	return nil, nil
}

func child(ctx context.Context, job *reelhost.Job, in struct{ Argv []string }) (*none, error) {
	return nil, job.Command(ctx, in.Argv[0], in.Argv[1:]...).Run()
}

func echo(_ context.Context, _ *reelhost.Job, args json.RawMessage) (json.RawMessage, error) {
	return args, nil
}

func fail(_ context.Context, _ *reelhost.Job, args struct{ Type, Message string }) (*none, error) {
	return nil, &reelhost.TaskError{Type: args.Type, Message: args.Message}
}

func sleep(ctx context.Context, _ *reelhost.Job, args struct{ MS int }) (map[string]int, error) {
	select {
	case <-time.After(time.Duration(args.MS) * time.Millisecond):
		return map[string]int{"slept": args.MS}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func wait(ctx context.Context, _ *reelhost.Job, _ none) (*none, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}
