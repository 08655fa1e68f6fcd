package core_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/filter"
)

func TestSelectorUsesClusterTimeWhenDecidingWhichMessagesToDiscard(t *testing.T) {
	withQueue(t, func(cfg *core.Config) {
		cfg.Clock = func() time.Time { return time.Now().Add(-time.Hour) }
	}, func(f *fixture) {
		f.put("m")
		selector := fmt.Sprint("UTC() < ", time.Now().UnixMilli())
		f.consume(core.ConsumeOptions{DiscardUnselected: true, Filters: filter.Set{SQL: selector}}).Start()
		f.expect("m")
	})
}
