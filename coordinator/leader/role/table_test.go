package role

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// The cases follow "The role table" in doc.go.
func TestTheStandingOfADatabaseO4O8O9(t *testing.T) {
	for name, c := range map[string]struct {
		facts Facts
		want  Standing
	}{
		"the incumbent":      {Facts{Answer: Primary, Incumbent: Self, Lasting: true}, Active},
		"it is demoted":      {Facts{Answer: Replica, Incumbent: Self}, Standby},
		"it is never barred": {Facts{Incumbent: Self, Lasting: true, CanTell: true}, Standby},

		"promoted, and then the incumbent steps down": {Facts{Answer: Primary, Incumbent: Demoted, Barred: true, Promoted: true}, Candidate},
		"promoted, and then the incumbent dies":       {Facts{Answer: Primary, Incumbent: Gone, Barred: true, Promoted: true}, SecondPrimary},
		"a former primary":                            {Facts{Answer: Primary, Incumbent: Demoted, Barred: true}, SecondPrimary},
		"a lasting second primary":                    {Facts{Answer: Primary, Incumbent: Serving, Lasting: true}, SecondPrimary},
		"a brief one":                                 {Facts{Answer: Primary, Incumbent: Serving}, Standby},
		"a primary during the grace":                  {Facts{Answer: Primary, Incumbent: InGrace}, Standby},
		"a primary after it":                          {Facts{Answer: Primary, Incumbent: Gone}, Candidate},
		"but it has never been a replica":             {Facts{Answer: Primary, Incumbent: Gone, Stranger: true}, SecondPrimary},

		"a replica":                 {Facts{Answer: Replica, Incumbent: Gone}, Standby},
		"a former primary rejoins":  {Facts{Answer: Replica, Incumbent: Serving, Barred: true}, Rejoining},
		"it has had time for that":  {Facts{Answer: Replica, Incumbent: Serving, Barred: true, Lasting: true}, Standby},
		"it had stepped down first": {Facts{Answer: Replica, Incumbent: Gone, Barred: true, Trusted: true}, Standby},

		"unknown clears no bar":     {Facts{Incumbent: Serving, Barred: true, Trusted: true, Lasting: true}, Unverified},
		"a replica is off for long": {Facts{Incumbent: Serving, Lasting: true, CanTell: true}, Unverified},
		"or for a moment":           {Facts{Incumbent: Serving, CanTell: true}, Standby},
		"its check cannot tell":     {Facts{Incumbent: Serving, Lasting: true}, Standby},
	} {
		c.facts.ByDatabase = true
		assert.Equal(t, c.want, Decide(c.facts), name)
	}
}

func TestTheStandingWhereEarshotDecidesO7O9R7(t *testing.T) {
	for name, c := range map[string]struct {
		facts Facts
		want  Standing
	}{
		"the incumbent fails its check": {Facts{Incumbent: Self}, Active},
		"a standby fails it":            {Facts{Incumbent: Gone}, Standby},
		"a standby passes":              {Facts{Answer: Primary, Incumbent: Serving}, Candidate},
		"during the grace":              {Facts{Answer: Primary, Incumbent: InGrace}, Standby},
		"its server did not come up":    {Facts{Answer: Primary, Incumbent: Serving, StartFailed: true}, Standby},
		"but no other one works":        {Facts{Answer: Primary, Incumbent: Gone, StartFailed: true}, Candidate},
	} {
		assert.Equal(t, c.want, Decide(c.facts), name)
	}
}

func TestWhichStandingsServeOrAreBarredO8(t *testing.T) {
	var serve, barred []Standing
	for s := range SecondPrimary + 1 {
		if s.MayServe() {
			serve = append(serve, s)
		}
		if s.Barred() {
			barred = append(barred, s)
		}
	}
	assert.Equal(t, []Standing{Active, Candidate}, serve, "may serve")
	assert.Equal(t, []Standing{Rejoining, Unverified, SecondPrimary}, barred, "barred")
}
