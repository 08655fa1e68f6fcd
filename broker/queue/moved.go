package queue

import "slices"

// extensionMoved marks a dead-lettered message that an operator has moved (level 4 and later). The one-byte value is the number of x-death
// entries added since the move, so that cycle detection can ignore the older entries. Apply does not read it.
const extensionMoved ExtensionTag = 9

// DeathsSinceMove returns the number of x-death entries written since an operator last moved the message. These entries come first in
// x-death.
func (e Extensions) DeathsSinceMove() (n uint8, moved bool) {
	if value, _ := e.Get(extensionMoved); len(value) == 1 {
		return value[0], true
	}
	return 0, false
}

// WithDeathsSinceMove returns a copy of e that records n x-death entries since an operator last moved the message.
func (e Extensions) WithDeathsSinceMove(n uint8) Extensions {
	return slices.Clip(e.Without(extensionMoved)).Append(extensionMoved, []byte{n})
}
