package docker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOversizedJournalIsRefusedWithItsRemedy(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 1<<30)); err != nil {
		t.Fatal(err)
	}
	_, err := ReadJournal(path, new(any), "delete it")
	if !errors.Is(err, ErrDamagedJournal) || !strings.HasSuffix(err.Error(), "larger than 128 MiB; delete it") {
		t.Errorf("got %v", err)
	}
}
