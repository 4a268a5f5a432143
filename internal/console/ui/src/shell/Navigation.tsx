import {
  ClockIcon,
  GaugeIcon,
  LayersIcon,
  LayoutDashboardIcon,
  type LucideIcon,
  MailSearchIcon,
  MailXIcon,
  NetworkIcon,
  PlugIcon,
  RadioIcon,
  RouteIcon,
  ServerIcon,
  SettingsIcon,
  ShieldCheckIcon,
  UsersIcon,
} from 'lucide-react';
import { Link, useLocation } from 'wouter';
import { useSeesCluster } from '../api/hooks';
import { type Phrase, t } from '../i18n/translate';
import { withQuery } from '../lib/links';

const SECTIONS: { title?: Phrase; pages: [path: string, label: Phrase, icon: LucideIcon][] }[] = [
  {
    pages: [
      ['/', 'Overview', LayoutDashboardIcon],
      ['/topics', 'Topics', LayersIcon],
      ['/groups', 'Consumer groups', UsersIcon],
    ],
  },
  {
    title: 'Inspect',
    pages: [
      ['/messages', 'Messages', MailSearchIcon],
      ['/tail', 'Live tail', RadioIcon],
      ['/trace', 'Trace', RouteIcon],
      ['/dlq', 'Dead letters', MailXIcon],
      ['/delayed', 'Timers & transactions', ClockIcon],
    ],
  },
  {
    title: 'Cluster',
    pages: [
      ['/nodes', 'Nodes', ServerIcon],
      ['/ha', 'High availability', NetworkIcon],
      ['/clients', 'Clients', PlugIcon],
      ['/quotas', 'Quotas', GaugeIcon],
      ['/access', 'Access control', ShieldCheckIcon],
      ['/settings', 'Settings', SettingsIcon],
    ],
  },
];

/** These have nothing that belongs to a team. */
const CLUSTER_PAGES = ['/nodes', '/ha', '/access'];

export function Navigation({ onNavigate }: { onNavigate: () => void }) {
  const seesCluster = useSeesCluster();
  const [path] = useLocation();
  const current = '/' + path.split('/')[1];
  return (
    <nav id="navigation" aria-label={t('Pages')}>
      {SECTIONS.map(({ title, pages }, index) => (
        <div key={index}>
          {title && <p>{t(title)}</p>}
          {pages
            .filter(([to]) => seesCluster || !CLUSTER_PAGES.includes(to))
            .map(([to, label, Icon]) => (
              <Link
                key={to}
                href={withQuery(to)}
                aria-current={to === current ? 'page' : undefined}
                onClick={onNavigate}
              >
                <Icon />
                {t(label)}
              </Link>
            ))}
        </div>
      ))}
    </nav>
  );
}
