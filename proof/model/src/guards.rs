//! Declares the guards of a model.

/// Declares the enum `Guard` and the list `Guard::ALL`, so that mutation testing cannot omit a guard.
macro_rules! guards {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A guard that mutation testing can disable.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Guard {
            $($(#[$doc])* $name,)*
        }

        impl Guard {
            pub const ALL: &[Self] = &[$(Self::$name),*];
        }
    };
}

pub(crate) use guards;
