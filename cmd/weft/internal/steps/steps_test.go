package steps

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/progress"
)

// journal records the steps that ran with a live context.
type journal []string

func (j *journal) step(name string, err error) Step {
	return Step{Line: name, Do: func(ctx context.Context) error {
		if ctx.Err() == nil {
			*j = append(*j, name)
		}
		return err
	}}
}

func TestFailureUndoesCompletedStepsInReverseOrder(t *testing.T) {
	var j journal
	refused, busy := errors.New("refused"), errors.New("busy")
	err := Runner{Out: t.Output()}.Run(t.Context(),
		j.step("create", nil).UndoneBy(j.step("remove", nil)),
		j.step("set", nil).UndoneBy(j.step("unset", busy)),
		j.step("enable", refused).UndoneBy(j.step("disable", nil)),
		j.step("install", nil))
	if want := (journal{"create", "set", "enable", "unset", "remove"}); !slices.Equal(j, want) {
		t.Errorf("ran %q, want %q", j, want)
	}
	if !errors.Is(err, refused) || !errors.Is(err, busy) {
		t.Errorf("got %v, want both errors", err)
	}
}

func TestInterruptUndoesCompletedSteps(t *testing.T) {
	var j journal
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	interrupt := Check(func(context.Context) error {
		cancel()
		return nil
	})
	err := Runner{Out: t.Output()}.Run(ctx, j.step("create", nil).UndoneBy(j.step("remove", nil)), interrupt, j.step("enable", nil))
	if err == nil || !slices.Equal(j, journal{"create", "remove"}) {
		t.Errorf("ran %q, error %v", j, err)
	}
}

func TestDryRunOnlyShowsSteps(t *testing.T) {
	var j journal
	var out strings.Builder
	err := Runner{Out: &out, DryRun: true}.Run(t.Context(), j.step("create", nil), j.step("", nil))
	if err != nil || len(j) > 0 || out.String() != "+ create\n" {
		t.Errorf("ran %q, printed %q, error %v", j, &out, err)
	}
}

func TestLineQuotesArgumentsAndMasksSecrets(t *testing.T) {
	got := Line("docker", "SECRET=a b", "JOIN=", "it's $HOME", "")
	if want := `docker SECRET=*** JOIN= 'it'\''s $HOME' ''`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestProgramErrorIsItsLastMessage(t *testing.T) {
	const script = `printf "warning\nError response from daemon: IpamDriver.RequestPool: no such plugin\n\nSee 'docker --help'.\n" >&2; exit 1`
	_, err := Program{Name: "sh"}.Output(t.Context(), "-c", script)
	if err == nil || err.Error() != "sh: no such plugin" {
		t.Errorf("got %v", err)
	}
}

func TestProgramErrorHasTheReasonBeforeAnExitStatus(t *testing.T) {
	const script = `printf "Creating\nfailed:  (iptables failed: No chain by that name.\n (exit status 1))\n" >&2; exit 1`
	_, err := Program{Name: "sh"}.Output(t.Context(), "-c", script)
	if err == nil || err.Error() != "sh: failed:  (iptables failed: No chain by that name. (exit status 1))" {
		t.Errorf("got %v", err)
	}
}

func TestNestedRollbackIsAnnouncedOnce(t *testing.T) {
	var j journal
	var out strings.Builder
	r := Runner{Out: &out}
	inner := Check(func(ctx context.Context) error {
		return r.Run(ctx, j.step("set", nil).UndoneBy(j.step("unset", nil)), j.step("enable", errors.New("refused")))
	})
	err := r.Run(t.Context(), j.step("create", nil).UndoneBy(j.step("remove", nil)), inner)
	if err == nil || !strings.HasSuffix(out.String(), "Undoing the steps above:\n+ unset\n+ remove\n") {
		t.Errorf("printed %q, error %v", &out, err)
	}
}

func TestStatusLineCountsShownStepsAndTheirUndoing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen strings.Builder
		line := progress.Line{Terminal: &screen, Columns: func() int { return 80 }}
		ctx := line.Start(t.Context(), "weft x")
		slow := func(name string, err error) Step {
			return Step{Line: name, Do: func(context.Context) error {
				synctest.Sleep(time.Second)
				return err
			}}
		}
		unseen := Check(func(context.Context) error { return nil })
		_ = Runner{Out: line.Guard(&screen)}.Run(ctx, slow("create", nil).UndoneBy(slow("remove", nil)), unseen, slow("enable", errors.New("refused")))
		progress.Stop(ctx)
		for _, want := range []string{"weft x: [1/2] create (1 s)", "weft x: [2/2] enable (1 s)", "weft x: undoing: remove (1 s)"} {
			if !strings.Contains(screen.String(), want) {
				t.Errorf("%q lacks %q", screen.String(), want)
			}
		}
	})
}
