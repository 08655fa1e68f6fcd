// Package txn runs transaction steps in one queue group's log.
//
// The log decides every outcome. The Manager orders each transaction's steps, pins the deliveries being settled,
// and finishes the transactions of failed coordinators. The Manager runs on the engine's goroutine.
package txn
