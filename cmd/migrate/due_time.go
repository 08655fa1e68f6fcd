package migrate

import (
	"fmt"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
)

// checkDueTimeBelowLevel4 predicts whether a release without cluster level 4 refuses a due time. Such a release reads only integers, their
// decimal text and timestamps, but accepts any time in the past, including a number of seconds.
func checkDueTimeBelowLevel4(name string, value any, now time.Time) error {
	due, ok := topology.Integer(value)
	switch v := value.(type) {
	case time.Time:
		due, ok = min(max(v.Unix(), 0), 1<<50)*1000, true
	case string:
		n, err := strconv.ParseInt(v, 10, 64)
		due, ok = n, err == nil
	}
	if !ok {
		return fmt.Errorf("invalid %s: expected a whole number of milliseconds since 1970, or a timestamp", name)
	}
	_, err := message.DueTime(name, max(due, now.UnixMilli()), now)
	return err
}
