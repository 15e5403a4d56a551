package reelhost_test

import (
	"context"
	"encoding/json"
	"testing"

	"reelhost"
)

func TestAWholeTaskOfAGatewayGetsTheSpec(t *testing.T) {
	const key = "reelbolt.acme.whole.v1"
	b := sharedBroker(t)
	executor := &reelhost.Executor{}
	reelhost.Handle(executor, key, func(_ context.Context, job *reelhost.Job, _ object) (json.RawMessage, error) {
		return job.Spec, nil
	})
	b.run(executor)
	var spec struct{ FPS int }
	args := object{"op": "count", "session": object{"spec": object{"fps": 25}}}
	if err := enqueue(t, b.client(), key, args, minute).Outcome(within(t), &spec); err != nil || spec.FPS != 25 {
		t.Error(spec, err)
	}
}
