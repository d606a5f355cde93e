//! The routes of a port, each with what a caller needs to use it.

use crate::{
    Operation, Right,
    server::{BoxFuture, Mount},
};
use axum::{
    Router,
    extract::Request,
    handler::Handler,
    http::Method,
    response::Response,
    routing::{MethodFilter, on},
};
use std::{fmt, sync::Arc};

/// What a caller needs to use a route, if the port has a login.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Need {
    /// Nothing. This is for health checks, and for routes that check a signature themselves.
    Nothing,
    /// A login. If the rights depend on the body, the handler checks them with its
    /// [`Caller`](crate::Caller).
    Login,
    /// This operation on the cluster.
    Cluster(Operation),
    /// The rights that the function returns for the first parameter of the path, which it gets
    /// decoded.
    ByName(fn(&str) -> Vec<Right>),
}

/// One method of one path.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Route {
    /// `GET` also stands for `HEAD`.
    pub method: Method,
    /// The path with its parameters, such as `/connectors/{name}`.
    pub path: &'static str,
    /// What a caller needs.
    pub need: Need,
}

/// A router to which no route can be added without its [`Need`].
/// [`serve_routes`](crate::serve_routes) serves it.
#[must_use]
pub struct Routes<S = ()> {
    pub(crate) router: Router<S>,
    pub(crate) table: Vec<Route>,
    pub(crate) mounts: Vec<Mount>,
    has_trailing_slashes: bool,
}

impl<S> fmt::Debug for Routes<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.table.fmt(f)
    }
}

impl<S: Clone + Send + Sync + 'static> Default for Routes<S> {
    fn default() -> Self {
        Self {
            router: Router::new(),
            table: Vec::new(),
            mounts: Vec::new(),
            has_trailing_slashes: false,
        }
    }
}

/// A handler without its type, so that axum's services are compiled once for a port and not for
/// each route.
#[derive(Clone)]
struct BoxedHandler<S>(Arc<dyn Fn(Request, S) -> BoxFuture<Response> + Send + Sync>);

impl<S> BoxedHandler<S> {
    fn new<T>(handler: impl Handler<T, S>) -> Self {
        Self(Arc::new(move |request, state| {
            Box::pin(handler.clone().call(request, state))
        }))
    }
}

impl<S: Clone + 'static> Handler<(), S> for BoxedHandler<S> {
    type Future = BoxFuture<Response>;

    fn call(self, request: Request, state: S) -> Self::Future {
        (self.0)(request, state)
    }
}

macro_rules! methods {
    ($($name:ident $method:ident),+) => {$(
        #[doc = concat!("Adds a route for `", stringify!($method), "`.")]
        pub fn $name<T: 'static>(self, path: &'static str, need: Need, handler: impl Handler<T, S>) -> Self {
            self.add(Route { method: Method::$method, path, need }, MethodFilter::$method, BoxedHandler::new(handler))
        }
    )+};
}

impl<S: Clone + Send + Sync + 'static> Routes<S> {
    /// Returns no routes.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns no routes. Each path that is added is also served with a slash at its end.
    pub fn with_trailing_slashes() -> Self {
        Self {
            has_trailing_slashes: true,
            ..Self::default()
        }
    }

    methods!(get GET, post POST, put PUT, patch PATCH, delete DELETE);

    fn add(mut self, route: Route, filter: MethodFilter, handler: BoxedHandler<S>) -> Self {
        let handler = on(filter, handler);
        if self.has_trailing_slashes && !route.path.ends_with('/') {
            self.router = self
                .router
                .route(&format!("{}/", route.path), handler.clone());
        }
        self.router = self.router.route(route.path, handler);
        self.table.push(route);
        self
    }

    /// Changes the router, to give it a state, fallbacks or layers. Rights are checked before any
    /// of them runs.
    ///
    /// A route that is added in this way has no [`Need`], so only callers with Alter on the cluster
    /// can use it.
    pub fn map<T>(self, change: impl FnOnce(Router<S>) -> Router<T>) -> Routes<T> {
        Routes {
            router: change(self.router),
            table: self.table,
            mounts: self.mounts,
            has_trailing_slashes: self.has_trailing_slashes,
        }
    }

    /// Returns all routes, in the order in which they were added.
    pub fn table(&self) -> &[Route] {
        &self.table
    }
}
