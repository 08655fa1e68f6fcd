//go:build !linux

package child

import "syscall"

// KillWithParent returns attr unchanged, because only Linux can kill a child when its parent dies.
func KillWithParent(attr *syscall.SysProcAttr) *syscall.SysProcAttr { return attr }
