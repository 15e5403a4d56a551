package reelhost

import (
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"time"
)

// `reelhost up` sets the variables that this file reads. An invalid value counts as absent.

const (
	// maxGrace is the longest timeout of a job.
	maxGrace = 24 * time.Hour
	// maxNameBytes leaves room for a suffix in the 128 bytes of a runtime id.
	maxNameBytes = 120
)

func hostName() string {
	if name := os.Getenv("REELHOST_EXECUTOR_NAME"); name != "" && len(name) <= maxNameBytes {
		return name
	}
	return fmt.Sprintf("worker-%d", os.Getpid())
}

func hostGrace() time.Duration {
	ms, err := strconv.ParseUint(os.Getenv("REELHOST_STOP_GRACE_MS"), 10, 30)
	if err != nil {
		return defaultGrace
	}
	return min(time.Duration(ms)*time.Millisecond, maxGrace)
}

// keepsDaemons makes every Job.Command a Job.DaemonCommand. The operator sets it in the executor's `env`.
func keepsDaemons() bool { return os.Getenv("REELHOST_KEEP_DAEMONS") == "1" }

// hostJobLog writes the lines that `reelhost jobs ID --log` shows. It is nil outside `reelhost up`.
func hostJobLog() *slog.Logger {
	if os.Getenv("REELHOST_LOG_FORMAT") != "json" {
		return nil
	}
	replace := func(_ []string, attr slog.Attr) slog.Attr {
		switch value := attr.Value.Any().(type) {
		case slog.Level:
			// The host's info, warn and error are 30, 40 and 50.
			return slog.Int(attr.Key, 30+int(value)*10/4)
		case string:
			return slog.String(attr.Key, redact(clip(value, 2*maxMessageBytes)))
		case time.Time:
			return slog.Time(attr.Key, value.UTC())
		}
		return attr
	}
	return slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{ReplaceAttr: replace})).With("event", "job.log")
}
