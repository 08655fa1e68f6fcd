package quota

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/inflight"
)

// These aliases give packages outside broker access to the memory of deliveries. Package inflight documents them.
type (
	// DeliveryMemory is the memory of the deliveries for one consumer or one basic.get. A nil DeliveryMemory is unlimited.
	DeliveryMemory = inflight.Holder
	// DeliveryShortage is the error of a basic.get whose message does not fit in the budget now.
	DeliveryShortage = inflight.Shortage
)

// DeliveryMemoryOf returns the DeliveryMemory that a context carries, or nil.
func DeliveryMemoryOf(ctx context.Context) *DeliveryMemory { return inflight.HolderOf(ctx) }

// NewDeliveryMemory returns the DeliveryMemory for a consumer that has no client connection.
func NewDeliveryMemory(m *Memory, vhost string) *DeliveryMemory {
	return inflight.NewHolder(m, vhost, 1)
}
