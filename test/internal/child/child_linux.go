package child

import "syscall"

// KillWithParent makes the kernel kill a child that starts with attr when this process dies. It returns attr.
func KillWithParent(attr *syscall.SysProcAttr) *syscall.SysProcAttr {
	attr.Pdeathsig = syscall.SIGKILL
	return attr
}
