package budget

const (
	// FreeRecords is the number of unacknowledged messages that a consumer may hold even if the memory budget is exhausted.
	FreeRecords = 32
	// maxRecordStep is the most records that an Allowance reserves at once.
	maxRecordStep = 1024
)

// AllowanceOwner is the component that keeps the records of an Allowance.
type AllowanceOwner interface {
	// OpenRecordAccount opens an account, and returns the number of bytes to charge to it for each record.
	OpenRecordAccount() (account *Account, recordBytes int64)
	// RecordsGranted is called on a new goroutine when a wait for memory ends. The owner must call apply with the same
	// synchronization as the other methods of the Allowance, and then resume deliveries.
	RecordsGranted(apply func())
}

// Allowance decides how many unacknowledged messages one consumer may hold. It reserves memory for their records in steps,
// ahead of the deliveries, so that most updates do not lock the budget.
//
// The zero value is ready to use. An update to 0 records releases everything. An Allowance is not safe for concurrent use.
type Allowance struct {
	account     *Account // nil while nothing is reserved or requested
	recordBytes int64
	reserved    int // the number of records that the account has memory for
	waiting     bool
}

// Limit returns the number of records that the consumer may hold now.
func (a *Allowance) Limit() int { return FreeRecords + a.reserved }

// Reserves reports whether the Allowance has reserved or requested memory. A consumer with few records needs no reservation.
func (a *Allowance) Reserves() bool { return a.account != nil }

// Waiting reports whether the Allowance is waiting for memory to raise its limit.
func (a *Allowance) Waiting() bool { return a.waiting }

// Update adjusts the reservation to held, the consumer's current number of records. Afterward, Limit exceeds held unless the Allowance is
// waiting. Records beyond the limit are already in memory, so they are charged even if the budget is exhausted.
func (a *Allowance) Update(held int, owner AllowanceOwner) {
	step := min(max(held/4, FreeRecords), maxRecordStep)
	switch spare := a.Limit() - held; {
	case held <= FreeRecords/2:
		a.account.Close()
		*a = Allowance{}
	case spare <= 0:
		a.grow(-spare, step, owner)
	case spare > 2*step:
		a.shrink(spare - step)
	}
}

// grow charges the records that exceed the limit, and requests memory for another step records.
func (a *Allowance) grow(excess, step int, owner AllowanceOwner) {
	if a.account == nil {
		a.account, a.recordBytes = owner.OpenRecordAccount()
	}
	if excess > 0 {
		a.account.Charge(a.bytes(excess))
		a.reserved += excess
	}
	if a.waiting {
		return
	}
	granted := a.account.TryAcquire(a.bytes(step)) || a.request(step, owner) // TryAcquire avoids allocating a callback
	if granted {
		a.reserved += step
	}
	a.waiting = !granted
}

// request asks for the memory of more records, and returns true if it is granted at once.
func (a *Allowance) request(records int, owner AllowanceOwner) bool {
	account := a.account
	return account.Request(a.bytes(records), func() {
		owner.RecordsGranted(func() {
			if a.account == account { // otherwise the account has been closed, which released the granted memory
				a.reserved += records
				a.waiting = false
			}
		})
	})
}

func (a *Allowance) shrink(records int) {
	if a.waiting {
		// Cancel returns false if the request has just been granted. The request's callback then ends the wait.
		a.waiting = !a.account.Cancel()
	}
	a.reserved -= records
	a.account.Release(a.bytes(records))
}

func (a *Allowance) bytes(records int) int64 { return int64(records) * a.recordBytes }
