package policy

import "github.com/warrenmq/warren/broker/level"

// TimeoutAction is how a consumer learns of a consumer timeout. The empty value means that none is set.
//
// It is not part of queue.Settings, because only the client's node needs it, and only when a delivery times out.
type TimeoutAction string

// The valid actions.
const (
	TimeoutCancels TimeoutAction = "cancel"
	TimeoutCloses  TimeoutAction = "close"
)

const timeoutAction = "consumer-timeout-action"

// TimeoutActionArgument is the argument that sets the TimeoutAction of a queue or a consumer.
const TimeoutActionArgument = "x-" + timeoutAction

var timeoutActionKey = key{level: level.Sixth, check: func(v any) string {
	if ParseTimeoutAction(v) != "" {
		return ""
	}
	return notValid(v, timeoutAction+" value. Must be one of: cancel, close")
}}

// ParseTimeoutAction reads a value in its stored form. It returns "" if the value is invalid.
func ParseTimeoutAction(v any) TimeoutAction {
	text, _ := v.(string)
	if a := TimeoutAction(text); a == TimeoutCancels || a == TimeoutCloses {
		return a
	}
	return ""
}

// QueueTimeoutAction returns the action that a queue's argument sets, or else that of its policy.
func QueueTimeoutAction(args map[string]any, user, operator *Policy) TimeoutAction {
	return ParseTimeoutAction(origin{args, user, operator}.timeoutAction().value)
}

// timeoutAction treats an invalid argument as unset. An import or an earlier release may have stored one.
func (o origin) timeoutAction() sourced {
	if v := o.args[TimeoutActionArgument]; ParseTimeoutAction(v) != "" {
		return sourced{v, Argument}
	}
	return o.policy(timeoutAction)
}
