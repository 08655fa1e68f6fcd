package quota

import "github.com/warrenmq/warren/broker/internal/budget"

// These aliases expose the node's memory budget to code outside the broker directory. See package budget for details.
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
const MemorySmallBytes = budget.SmallBytes

// NewMemory returns a memory budget of limit bytes.
func NewMemory(limit int64) *Memory { return budget.New(limit) }

// MemorySizeOf estimates the memory of a decoded field table or field value.
func MemorySizeOf(value any) int64 { return budget.SizeOf(value) }
