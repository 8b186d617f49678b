//! What the library writes to the log.

/// Passes each line of this process's log to `hear`, on the thread that writes it.
pub fn log_to(hear: impl Fn(&str) + Send + Sync + 'static) {
    struct Ear<F>(F);
    impl<F: Fn(&str) + Send + Sync> log::Log for Ear<F> {
        fn enabled(&self, _: &log::Metadata<'_>) -> bool {
            true
        }
        fn log(&self, record: &log::Record<'_>) {
            (self.0)(&record.args().to_string());
        }
        fn flush(&self) {}
    }
    log::set_boxed_logger(Box::new(Ear(hear))).expect("the only logger");
    log::set_max_level(log::LevelFilter::Debug);
}
