# A change of this value changes each list of the Cluster that Hanse extends.
reader: auditor
