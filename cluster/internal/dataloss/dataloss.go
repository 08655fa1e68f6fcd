// Package dataloss describes messages of which no intact copy is known, in the same words for log entries and for segment files.
package dataloss

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/queue"
)

// ErrNoCopy means that every replica has confirmed that it lacks the data.
var ErrNoCopy = errors.New("no replica has an intact copy")

// Waiting returns the error of a repair that depends on unreachable nodes. It sorts them in place.
func Waiting(unreachable []string) error {
	slices.Sort(unreachable)
	return fmt.Errorf("waiting for unreachable nodes %v, which may have an intact copy; start them or remove them from the cluster", unreachable)
}

// Report has the commands that remove lost messages, and the log lines that name the messages.
type Report struct {
	Commands []queue.Command
	Text     string
	Lines    [][]any // slog attributes
	Returns  bool    // the commands put lost messages back instead
}

// DescribeRanges returns slog attributes with the count and the sequence numbers of messages.
func DescribeRanges(ranges []queue.Range) []any {
	return DescribeMessages(ranges, func(r queue.Range) uint64 { return r.Last - r.First + 1 })
}

// DescribeMessages is DescribeRanges for ranges that may include unused sequence numbers.
func DescribeMessages(ranges []queue.Range, messagesIn func(queue.Range) uint64) []any {
	var count uint64
	numbers := make([]string, len(ranges))
	for i, r := range ranges {
		count += messagesIn(r)
		numbers[i] = fmt.Sprint(r.First)
		if r.Last > r.First {
			numbers[i] += fmt.Sprint("-", r.Last)
		}
	}
	return []any{"count", count, "sequence_numbers", strings.Join(numbers, ",")}
}
