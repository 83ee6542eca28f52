package explain

import (
	"errors"
	"os"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
)

// InOtherNamespaces reports whether two processes run, and have different network namespaces.
func InOtherNamespaces(pid, otherPID int) (bool, error) {
	ns, err := nettrace.Of(pid)
	if err != nil {
		return false, unlessEnded(err)
	}
	defer ns.Close()
	other, err := nettrace.Of(otherPID)
	if err != nil {
		return false, unlessEnded(err)
	}
	defer other.Close()
	return !ns.Same(other), nil
}

// unlessEnded drops the error that a process is gone.
func unlessEnded(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
