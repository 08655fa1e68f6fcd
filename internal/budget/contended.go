package budget

// Contended reports whether another account waits for this account's memory. That is the case if the other account is in
// the same pool, or if this account has the turn to overdraw the budget.
func (a *Account) Contended() bool {
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	waiting := a.pool().small.requests.Len() + a.pool().large.requests.Len()
	if b.overdrawn[a.use] == a {
		waiting = b.uses[a.use].Waiting
	}
	return waiting > len(a.requests)
}
