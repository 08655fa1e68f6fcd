package quota

import (
	"context"

	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/inflight"
)

// The node's memory budget.
//
// Deprecated: Warren uses internal/budget.
type (
	// Memory is a node's memory budget. A nil Memory is unlimited.
	Memory = budget.Budget
	// MemoryAccount tracks one holder's memory for one MemoryUse.
	MemoryAccount = budget.Account
	// MemoryAllowance decides how many unacknowledged messages one consumer may hold.
	MemoryAllowance = budget.Allowance
	// MemoryUse is a purpose for which a node holds memory.
	MemoryUse = budget.Use
)

// The uses of memory.
//
// Deprecated: Warren uses internal/budget.
const (
	MemoryReceiving    = budget.Receiving
	MemoryTransactions = budget.Transactions
	MemoryPublishing   = budget.Publishing
	MemoryReading      = budget.Reading
	MemoryDelivering   = budget.Delivering
	MemoryReplaying    = budget.Replaying
	MemoryUnacked      = budget.Unacked
	MemoryCaches       = budget.Caches
	MemoryQueued       = budget.Queued
	MemoryDefinitions  = budget.Definitions
	MemoryConnections  = budget.Connections
)

// MemorySmallBytes is the maximum size of a small account. Small accounts take precedence over larger accounts.
//
// Deprecated: Warren uses internal/budget.
const MemorySmallBytes = budget.SmallBytes

// NewMemory returns a memory budget of limit bytes.
//
// Deprecated: Warren uses internal/budget.
func NewMemory(limit int64) *Memory { return budget.New(limit) }

// MemorySizeOf estimates the memory of a decoded field table or field value.
//
// Deprecated: Warren uses internal/budget.
func MemorySizeOf(value any) int64 { return budget.SizeOf(value) }

// The memory of deliveries.
//
// Deprecated: Warren uses internal/inflight.
type (
	// DeliveryMemory is the memory of the deliveries for one consumer or one basic.get. A nil DeliveryMemory is unlimited.
	DeliveryMemory = inflight.Holder
	// DeliveryShortage is the error of a basic.get whose message does not fit in the budget now.
	DeliveryShortage = inflight.Shortage
)

// DeliveryMemoryOf returns the DeliveryMemory that a context carries, or nil.
//
// Deprecated: Warren uses internal/inflight.
func DeliveryMemoryOf(ctx context.Context) *DeliveryMemory { return inflight.HolderOf(ctx) }

// NewDeliveryMemory returns the DeliveryMemory for a consumer that has no client connection.
//
// Deprecated: Warren uses internal/inflight.
func NewDeliveryMemory(m *Memory, vhost string) *DeliveryMemory {
	return inflight.NewHolder(m, vhost, 1)
}
