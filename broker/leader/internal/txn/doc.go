// Package txn runs the steps of transactions in one queue group's log.
//
// The log decides every outcome. The Manager orders the steps of each transaction, pins the deliveries that it
// settles, and finishes the transactions of failed coordinators. It runs on the engine's goroutine.
package txn
