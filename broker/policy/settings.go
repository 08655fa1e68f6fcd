package policy

import (
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/setting"
)

// DefaultDeliveryLimit is the default delivery limit of quorum queues. Other queue types have no default limit.
const DefaultDeliveryLimit = setting.DefaultDeliveryLimit

// TargetGroupSize is the policy key for a queue's minimum number of replicas.
const TargetGroupSize = setting.TargetGroupSizeKey

// Settings computes a queue's effective settings from its arguments, policy and operator policy. The vhost and name come from base.
func Settings(base queue.Settings, args map[string]any, user, operator *Policy) queue.Settings {
	in := inputs(args, user, operator)
	in.Apply(&base)
	return base
}

// The policy keys that move a stream's older segments to the object store. They have no queue arguments.
const (
	LocalMaxAge   = setting.LocalMaxAgeKey
	LocalMaxBytes = setting.LocalMaxBytesKey
)

// Locator returns the effective x-queue-leader-locator for a new queue, or "" if it is unset.
func Locator(args map[string]any, user, operator *Policy) string {
	in := inputs(args, user, operator)
	v, _ := in.Resolve(setting.Locator).Value.(string)
	return v
}

// TargetSize returns the minimum replica count set by the policies, or 0 if they do not set one.
func TargetSize(user, operator *Policy) int {
	n, _ := setting.Whole(value(setting.TargetGroupSize, nil, user, operator))
	return int(n)
}

// InitialSize returns the number of replicas requested for a new queue, or 0 if it is unset.
func InitialSize(args map[string]any, user, operator *Policy) int {
	ofQueue, _ := setting.Whole(value(setting.InitialGroupSize, args, user, operator))
	ofStream, _ := setting.Whole(value(setting.InitialClusterSize, args, user, operator))
	return max(int(ofQueue), int(ofStream), TargetSize(user, operator))
}

// Alternate returns an exchange's effective alternate exchange. The argument takes precedence over the policy.
func Alternate(args map[string]any, user, operator *Policy) (name string, ok bool) {
	v, declared := args[setting.AlternateExchange.Key]
	if !declared {
		in := inputs(nil, user, operator)
		v = in.Select(setting.AlternateExchange).Value
	}
	name, ok = v.(string)
	return name, ok
}
