package move

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
)

func TestDeniedAdminSocketAdvisesSudo(t *testing.T) {
	for cause, want := range map[error]string{
		fmt.Errorf("query admin.sock: %w", syscall.EACCES): "repeat the command with sudo",
		errors.New("unknown option"):                       "would refuse the new network: unknown option",
	} {
		if err := planOf(network{}, network{}).refusal("the new network", cause); !strings.HasSuffix(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
