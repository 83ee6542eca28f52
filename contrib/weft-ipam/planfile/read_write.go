package planfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
)

// Read returns the plan in a file.
func Read(path string) (*Plan, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var plan Plan
	d := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(text, []byte("\ufeff"))))
	d.DisallowUnknownFields()
	if err := d.Decode(&plan); err != nil {
		return nil, fmt.Errorf("plan %s: %w", path, err)
	}
	for i, n := range plan.Networks {
		if n == nil || !n.Subnet.IsValid() || n.Subnet != n.Subnet.Masked() {
			return nil, fmt.Errorf(`plan %s: network %d has no subnet; write it as "subnet": "10.20.0.0/24"`, path, i+1)
		}
		if n.Hosts == nil {
			n.Hosts = map[string]string{}
		}
		if n.Addresses == nil {
			n.Addresses = map[netip.Addr]*Address{}
		}
		for a, x := range n.Addresses {
			if x == nil {
				n.Addresses[a] = &Address{}
			}
		}
	}
	return &plan, nil
}

// replace gives a file new content. After a power failure, it has all of the old or all of the new.
func replace(path string, text []byte) error {
	f, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
