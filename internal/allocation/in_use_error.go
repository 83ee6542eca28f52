package allocation

// InUseError tells the IPAM which device has replied to a probe.
type InUseError struct {
	MAC [6]byte
	Err error
}

func (e InUseError) Error() string { return e.Err.Error() }
