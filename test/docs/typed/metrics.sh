hash promtool || leave_out scrape_configs 'it needs promtool on the PATH'
type_yaml() { promtool check config "$1"; }
