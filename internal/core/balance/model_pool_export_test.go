package balance

// HasHadOverload reports whether the rule for overload has seen one of a function since that came into use.
func (s *State) HasHadOverload(function string) bool {
	f := s.functions[function]
	return f == nil || f.pool.troubles.overload != Overloaded{} // one that was dropped may have had one
}

// MayHaveMarks returns false unless some worker has had a streak in the last minute.
func (s *State) MayHaveMarks() bool { return s.Failing.mayHaveMarks() }
