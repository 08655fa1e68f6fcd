package policy

import "github.com/warrenmq/warren/internal/broker/setting"

// TimeoutAction is how a consumer learns of a consumer timeout. The empty value means that none is set.
//
// It is not part of queue.Settings, because only the client's node needs it, and only when a delivery times out.
type TimeoutAction string

// The valid actions.
const (
	TimeoutCancels TimeoutAction = "cancel"
	TimeoutCloses  TimeoutAction = "close"
)

// TimeoutActionArgument is the argument that sets the TimeoutAction of a queue or a consumer.
const TimeoutActionArgument = "x-consumer-timeout-action"

// ParseTimeoutAction reads a value in its stored form. It returns "" if the value is invalid.
func ParseTimeoutAction(v any) TimeoutAction {
	if !setting.TimeoutAction.Values.Valid(v) {
		return ""
	}
	return TimeoutAction(v.(string))
}

// QueueTimeoutAction returns the action that a queue's argument sets, or else that of its policy.
func QueueTimeoutAction(args map[string]any, user, operator *Policy) TimeoutAction {
	return ParseTimeoutAction(value(setting.TimeoutAction, args, user, operator))
}
