# The names that runbooks use; npm does the work.
.PHONY: ci test feature-matrix spec-sync-check spec-sync-write
ci test feature-matrix spec-sync-check spec-sync-write:
	@npm run --silent $@
