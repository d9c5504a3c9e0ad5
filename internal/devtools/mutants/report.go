package main

import "fmt"

func (m *mutant) noticed() bool { return m.killer != "" }

func (m *mutant) unexplained() bool { return !m.noticed() && m.reason == "" }

// wronglyListed reports whether a test disproves the reason for which the mutant may survive.
func (m *mutant) wronglyListed() bool { return m.noticed() && m.reason != "" }

// report prints the result. It returns an error unless exactly the listed mutants have survived.
func (j job) report(mutants []*mutant) error {
	for _, m := range mutants {
		place := fmt.Sprintf("%s:%d", m.path, m.line)
		switch {
		case m.unexplained():
			fmt.Fprintf(j.out, "%s: SURVIVES: %s\n", place, m.name)
		case m.wronglyListed():
			fmt.Fprintf(j.out, "%s: LISTED, but noticed by %s: %s\n", place, m.killer, m.name)
		case j.verbose && m.noticed():
			fmt.Fprintf(j.out, "%s: noticed by %s: %s\n", place, m.killer, m.name)
		case j.verbose:
			fmt.Fprintf(j.out, "%s: listed: %s\n\t%s\n", place, m.name, m.reason)
		}
	}
	noticed := len(filter(mutants, (*mutant).noticed))
	unexplained := len(filter(mutants, (*mutant).unexplained))
	fmt.Fprintf(j.out, "%d mutants: %d noticed, %d survive for a stated reason, %d survive without one\n",
		len(mutants), noticed, len(mutants)-noticed-unexplained, unexplained)
	if unexplained > 0 {
		return fmt.Errorf("write a test for each survivor. If its change cannot matter, say why in %s", listsDir)
	}
	if len(filter(mutants, (*mutant).wronglyListed)) > 0 {
		return fmt.Errorf("delete the changes that tests notice from %s", listsDir)
	}
	return nil
}
