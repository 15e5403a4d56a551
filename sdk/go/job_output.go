package reelhost

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// outputWriter adds to one stream of a job's output. It never blocks or fails.
type outputWriter struct {
	runner              *runner
	executionID, stream string
}

func (w outputWriter) Write(data []byte) (int, error) {
	w.runner.link.do(func(now time.Time) { w.runner.core.Output(now, w.executionID, w.stream, data) })
	return len(data), nil
}

// outputLog passes records on to next, and writes those from LevelInfo on to the job's standard error.
type outputLog struct {
	next slog.Handler
	// attrs formats the attributes of a record for line.
	attrs slog.Handler
	line  *logLine
}

// logLine puts the message of a record before its attributes.
type logLine struct {
	mu      sync.Mutex
	message string
	to      outputWriter
}

var onlyAttrs = &slog.HandlerOptions{ReplaceAttr: func(groups []string, attr slog.Attr) slog.Attr {
	_, isLevel := attr.Value.Any().(slog.Level)
	if len(groups) == 0 && (isLevel || attr.Key == slog.MessageKey && attr.Value.String() == "") {
		return slog.Attr{}
	}
	return attr
}}

func withOutput(log *slog.Logger, to outputWriter) *slog.Logger {
	line := &logLine{to: to}
	return slog.New(outputLog{log.Handler(), slog.NewTextHandler(line, onlyAttrs), line})
}

func (l *logLine) Write(attrs []byte) (int, error) {
	text := strings.TrimRight(l.message+" "+string(attrs), " \n")
	l.to.Write([]byte(redact(text) + "\n"))
	return len(attrs), nil
}

func (h outputLog) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || h.next.Enabled(ctx, level)
}

func (h outputLog) Handle(ctx context.Context, record slog.Record) error {
	h.write(ctx, record)
	if !h.next.Enabled(ctx, record.Level) {
		return nil
	}
	return h.next.Handle(ctx, record)
}

func (h outputLog) write(ctx context.Context, record slog.Record) {
	h.line.mu.Lock()
	defer h.line.mu.Unlock()
	switch {
	case record.Level >= slog.LevelError:
		h.line.message = "error: " + record.Message
	case record.Level >= slog.LevelWarn:
		h.line.message = "warning: " + record.Message
	default:
		h.line.message = record.Message
	}
	record.Time, record.Message = time.Time{}, ""
	h.attrs.Handle(ctx, record)
}

func (h outputLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return outputLog{h.next.WithAttrs(attrs), h.attrs.WithAttrs(attrs), h.line}
}

func (h outputLog) WithGroup(name string) slog.Handler {
	return outputLog{h.next.WithGroup(name), h.attrs.WithGroup(name), h.line}
}
