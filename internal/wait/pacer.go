package wait

import "time"

// Pacer interrupts a long computation, such as a listing, so that it does not delay messages. A quiet node uses one core, and Go polls the
// network only every 10 ms while a goroutine runs. runtime.Gosched does not help, because it does not poll the network.
//
// The zero value is ready to use.
type Pacer struct {
	steps   uint
	resumed time.Time
}

// Step is called once per object, without a lock. It sleeps briefly after each millisecond of work.
func (p *Pacer) Step() {
	const workTime, pauseTime, stepsPerCheck = time.Millisecond, 50 * time.Microsecond, 8
	if p.steps++; p.steps%stepsPerCheck != 0 {
		return
	}
	switch {
	case p.resumed.IsZero():
	case time.Since(p.resumed) >= workTime:
		time.Sleep(pauseTime)
	default:
		return
	}
	p.resumed = time.Now()
}
